# shellcheck shell=bash
# Passes if the server has no value for a key that nobody writes.
exec 3<>/dev/tcp/n1/7000 || exit
printf 'GET /unused HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n' >&3
read -r _ status _ <&3
[ "$status" = 404 ]
