"""A queue of jobs: the web server adds jobs, and the worker completes them."""
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

import psycopg2

VERSION = "v1"

db = psycopg2.connect(os.environ["DATABASE_URL"])
db.autocommit = True
sql = db.cursor()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        sql.execute("INSERT INTO jobs (name) VALUES (%s) ON CONFLICT DO NOTHING", [self.path[1:]])
        self.do_GET()

    def do_GET(self):
        sql.execute("SELECT name, worker FROM jobs")
        lines = [f"web {VERSION}"] + [f"{name} by worker {worker}" for name, worker in sql]
        self.send_response(200)
        self.end_headers()
        self.wfile.write("\n".join(lines).encode())


if sys.argv[1] == "migrate":
    sql.execute("CREATE TABLE IF NOT EXISTS jobs (name text PRIMARY KEY, worker text)")
elif sys.argv[1] == "serve":
    HTTPServer(("", 8000), Handler).serve_forever()
else:
    while True:
        sql.execute("UPDATE jobs SET worker = %s WHERE worker IS DISTINCT FROM %s", [VERSION, VERSION])
        time.sleep(1)
