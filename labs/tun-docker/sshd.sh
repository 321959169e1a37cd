# the container's ssh server; its host key is generated on first use
dropbear -R -p 22
