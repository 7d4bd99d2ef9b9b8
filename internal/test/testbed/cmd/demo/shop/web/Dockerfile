FROM scratch
COPY busybox /bin/
COPY index.cgi /www/cgi-bin/
EXPOSE 80
# After SIGTERM, open requests get a second to finish.
CMD ["/bin/busybox", "sh", "-c", "trap 'busybox sleep 1; exit 0' TERM; busybox httpd -f -vv -h /www & wait $!"]
