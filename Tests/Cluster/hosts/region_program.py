"""Uses a stand-in for S3 that answers as Amazon does for another region, and for a role that may not list.

test_urls.py runs it in a network that has only loopback.
"""

from __future__ import annotations

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

import isthmus
from isthmus_bridge.runtime.files import stores

REGION = "eu-west-1"
CONTENT = b"1,2\n"


class Bucket(BaseHTTPRequestHandler):
    def do_GET(self):
        if f"/{REGION}/s3/" not in self.headers.get("Authorization", ""):
            status, body = 301, b"<Error><Code>PermanentRedirect</Code></Error>"
        elif self.path.endswith("/a.csv"):
            status, body = 200, CONTENT
        else:
            status, body = 403, b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>"
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", '"1"')
        self.send_header("x-amz-bucket-region", REGION)
        self.end_headers()
        self.wfile.write(body if self.command == "GET" else b"")

    def do_HEAD(self):
        self.do_GET()


if __name__ == "__main__":
    threading.Thread(
        target=ThreadingHTTPServer(("127.0.0.1", 9000), Bucket).serve_forever, daemon=True
    ).start()
    assert stores.read("s3://first/a.csv") == CONTENT
    assert stores.stamp("s3://second/a.csv") == (len(CONTENT), '"1"')
    with pytest.raises(OSError, match="the permission s3:ListBucket"):
        stores.below("s3://third/folder")
    with pytest.raises(OSError, match="301"):
        stores.read("s3://first/a.csv?region=us-east-1")
    with isthmus.Client(slots=1) as client, pytest.raises(OSError, match="s3:ListBucket"):
        client.options(cache="s3://first/results").submit(pow, 2, 3).result(60)
