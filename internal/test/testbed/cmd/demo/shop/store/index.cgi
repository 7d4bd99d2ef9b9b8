#!/bin/busybox sh
# Keeps the orders in a file, and answers with their number.
if [ "$QUERY_STRING" = order ]; then
	busybox date >>/data/orders
fi
printf 'Content-Type: text/plain\r\n\r\n'
busybox wc -l <>/data/orders
