FROM 127.0.0.1:9/postgres
COPY report /www/cgi-bin/report
EXPOSE 8000
CMD ["httpd", "-f", "-p", "8000", "-h", "/www"]
