FROM scratch
COPY busybox /bin/
COPY index.cgi /www/cgi-bin/
EXPOSE 80
CMD ["/bin/busybox", "httpd", "-f", "-v", "-h", "/www"]
