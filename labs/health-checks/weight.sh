# exits with the number in the server's file: 0 changes nothing, 2 to 255 are weights 0 to 253
exit "$(cat "/tmp/weight-$1" 2> /dev/null || echo 0)"
