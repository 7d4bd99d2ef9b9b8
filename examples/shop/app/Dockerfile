FROM alpine:3.22
RUN apk add --no-cache busybox-extras postgresql17-client && mkdir /uploads && chown nobody /uploads
COPY bin /usr/local/bin/
COPY schema.sql /
COPY web /www/cgi-bin/index.cgi
USER nobody
EXPOSE 8000
CMD ["serve"]
