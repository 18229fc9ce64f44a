"""Headless Chromium (Debian's package chromium), for the status page."""
import base64
import json
import os
import select
import subprocess
import tempfile

from . import settings
from .lab import wait_for

# Screen widths in pixels.
PHONE = 360
DESKTOP = 1400
PATIENCE = 60


class Browser:
    """One tab, controlled through pipes: JSON, with a zero byte after each message."""

    def __init__(self, lab):
        profile = tempfile.mkdtemp(prefix="chromium-", dir=lab.dir)
        # It reads from descriptor 3 and writes to 4.
        self._running = subprocess.Popen(
            ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null', "sh", "chromium", "--headless", "--no-sandbox",
             "--disable-gpu", "--disable-background-networking", "--no-proxy-server", "--hide-scrollbars",
             "--remote-debugging-pipe", f"--user-data-dir={profile}"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            env=dict(os.environ, HOME=profile, TMPDIR=profile))
        self._heard = b""
        self._sent = 0
        self._tab = {}
        target = self._call("Target.createTarget", url="about:blank")["targetId"]
        self._tab = {"sessionId": self._call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]}
        self.resize(DESKTOP)

    def resize(self, width, height=800):
        self._call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=width == PHONE)

    def screenshot(self, path):
        with open(path, "wb") as file:
            file.write(base64.b64decode(self._call("Page.captureScreenshot")["data"]))

    def _call(self, method, **parameters):
        self._sent += 1
        message = {"id": self._sent, "method": method, "params": parameters, **self._tab}
        self._running.stdin.write(json.dumps(message).encode() + b"\0")
        while True:
            answer = json.loads(self._next_message())
            if answer.get("id") == self._sent:
                break
        if "error" in answer:
            raise RuntimeError(f"{method}: {answer['error']}")
        return answer["result"]

    def _next_message(self):
        while b"\0" not in self._heard:
            ready, _, _ = select.select([self._running.stdout], [], [], PATIENCE)
            more = self._running.stdout.read(65536) if ready else b""
            assert more, "Chromium has ended or is silent"
            self._heard += more
        message, _, self._heard = self._heard.partition(b"\0")
        return message

    def open(self, host):
        self._call("Page.navigate", url=f"http://{host.address}:{settings.HTTP_PORT}/")
        wait_for(lambda: f"as seen by {host.node_name}" in self.text("summary"), 20, f"the page of {host.node_name}")

    def ask(self, expression):
        """Its value in the page, in JavaScript."""
        return self._call("Runtime.evaluate", expression=expression, returnByValue=True)["result"].get("value")

    def text(self, part):
        return self.ask(f"document.getElementById('{part}')?.innerText") or ""

    def close(self):
        self._running.kill()
        self._running.wait()
