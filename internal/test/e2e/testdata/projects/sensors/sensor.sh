#!/bin/sh
while true; do
	mosquitto_pub -h "$BROKER" -r -t home/firmware -m "firmware v1"
	sleep 2
done
