"""A stand-in for the daemon: a process of its own that can be stopped and killed like one.

    stand_in.py GUARD_SOCKET

Commands come as lines on standard input, the guard's messages go out as JSON, one line each:
    attach DIRECTORY GRACE_MS [VERSION]
    arm MS TOKEN            the deadline is MS from now
    renew MS EVERY_MS TOKEN arms again and again until the next `hold`
    hold                    stops renewing
    disarm TOKEN | pause TOKEN
    replace                 asks for the guard's state as a successor does, and never confirms
    child SECONDS           starts a child in a group and session of its own; answers its number
"""
import json
import os
import select
import socket
import subprocess
import sys
import time

import wire

CHILD = "import os, sys, time; os.setsid(); print('up', flush=True); time.sleep(float(sys.argv[1]))"


def boot_ns():
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def start_ticks():
    with open("/proc/self/stat", encoding="ascii") as file:
        return file.read().rsplit(")", 1)[1].split()[19]


class StandIn:
    def __init__(self, path):
        self.link = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.link.connect(path)
        self.number = 0
        self.renewal = None
        self.next_renewal = 0.0
        self.children = []

    def say(self, **what):
        print(json.dumps(what), flush=True)

    def order(self, until, token, paused=False):
        self.number += 1
        self.link.send(wire.order(self.number, until, token, boot_ns(), paused))

    def obey(self, line):
        word, *rest = line.split()
        if word == "attach":
            version = int(rest[2]) if len(rest) > 2 else wire.VERSION
            self.link.send(wire.attach(rest[0], int(float(rest[1]) * 1e6), version=version))
        elif word == "arm":
            self.order(boot_ns() + int(float(rest[0]) * 1e6), int(rest[1]))
        elif word == "renew":
            self.renewal = (float(rest[0]) / 1e3, float(rest[1]) / 1e3, int(rest[2]))
            self.next_renewal = time.monotonic()
        elif word == "hold":
            self.renewal = None
        elif word == "disarm":
            self.order(None, int(rest[0]))
        elif word == "pause":
            self.order(None, int(rest[0]), paused=True)
        elif word == "replace":
            self.link.send(wire.replace_request())
        elif word == "child":
            child = subprocess.Popen([sys.executable, "-c", CHILD, rest[0]], stdout=subprocess.PIPE)
            child.stdout.readline()
            self.children.append(child)
            self.say(**{"is": "child", "pid": child.pid})

    def turn(self):
        """False when either side has ended."""
        wait = None
        if self.renewal:
            wait = max(0.0, self.next_renewal - time.monotonic())
        ready, _, _ = select.select([0, self.link], [], [], wait)
        if self.renewal and time.monotonic() >= self.next_renewal:
            for_how_long, every, token = self.renewal
            self.order(boot_ns() + int(for_how_long * 1e9), token)
            self.next_renewal = time.monotonic() + every
        if self.link in ready:
            packet = self.link.recv(2048)
            if not packet:
                self.say(**{"is": "closed"})
                return False
            self.say(**wire.decode(packet))
        if 0 in ready:
            data = os.read(0, 4096).decode()
            if not data:
                return False
            for line in data.splitlines():
                self.obey(line)
        return True


def main():
    # The mark by which a guard finds the children of a dead daemon (lib/guard/README.md).
    os.environ["REPLD_DAEMON"] = f"{os.getpid()}.{start_ticks()}"
    stand_in = StandIn(sys.argv[1])
    try:
        while stand_in.turn():
            pass
    except (BrokenPipeError, ConnectionResetError):
        stand_in.say(**{"is": "closed"})


main()
