#!/bin/sh
# Prepares the initial data for all nodes, or starts a node the way MariaDB's service does.
server="mariadbd --defaults-file=my.cnf --wsrep-node-address=$1"
if [ "$1" = localhost ]; then
    mariadb-install-db --defaults-file=my.cnf --skip-test-db || exit
    $server --wsrep-new-cluster &
    until mariadb --skip-ssl -h 127.0.0.1 -e 'create database d; create table d.lists (k varchar(9) primary key, elements text); shutdown'; do sleep 1; done
    wait
elif [ "$1" = n1 ] && [ ! -e founded ]; then
    touch founded && sync && exec $server --wsrep-new-cluster
elif grep -q 'seqno: *-1' data/grastate.dat; then
    exec $server --wsrep-start-position="$($server --wsrep-recover 2>&1 | sed -n 's/.*Recovered position: //p')"
else
    exec $server
fi
