#!/bin/sh
# A node that answers every echo with another text.
while read -r line; do
    echo "$line" | sed -E 's/"src":"([^"]*)"/"from":"\1"/; s/"dest":"([^"]*)"/"src":"\1"/; s/"from"/"dest"/
        s/"echo":"[^"]*"/"echo":"other"/; s/"msg_id"/"in_reply_to"/; s/"type":"([^"]*)"/"type":"\1_ok"/'
done
