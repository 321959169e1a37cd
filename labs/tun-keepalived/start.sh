# the ipip module is already loaded, so tunl0 exists
bash /root/lvs_tun.sh start
bash /root/lvs_tun.sh status
