FROM 127.0.0.1:9/python
WORKDIR /app
COPY . .
USER nobody
STOPSIGNAL SIGINT
CMD ["python3", "app.py", "serve"]
