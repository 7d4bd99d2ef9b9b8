#!/bin/busybox sh
# Shows the number of orders. /?order places an order first.
if orders=$(busybox wget -qO- "http://store/?$QUERY_STRING"); then
	printf 'Content-Type: text/plain\r\n\r\n%s! Orders: %s\n' "$GREETING" "$orders"
else
	printf 'Status: 503 Service Unavailable\r\n\r\nThe store is not available.\n'
fi
