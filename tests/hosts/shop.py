"""The server with which the guide begins, its application, and the guide's way to a cluster."""
import contextlib
import ctypes
import http.client
import itertools
import json
import shutil
import threading

import psycopg2
from booted import wait_for
from cluster import CONFIG, DATA, NUMBERS, PG, UNIT, in_parallel, package
from images import run
from lab.manual import examples
from reader import Reader

TLS = "/etc/ssl/company"
ORDER_NUMBERS = itertools.count(1)
NEW_KEY = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365"
LIVED_IN = f"""apt-get install postgresql-{PG} pgbackrest pgbouncer
chown postgres: {TLS}/server.key /srv/backup
cat >> {CONFIG}/postgresql.conf <<EOF
ssl_cert_file = '{TLS}/server.crt'
ssl_key_file = '{TLS}/server.key'
archive_mode = on
archive_command = 'pgbackrest --stanza=main archive-push %p'
work_mem = 16MB
EOF
cat > /etc/pgbackrest.conf <<EOF
[global]
repo1-path=/srv/backup
repo1-retention-full=4
compress-type=lz4
[main]
pg1-path={DATA}
EOF
sed -i -e '/^.databases/a shop = host=127.0.0.1' -e 's/^listen_addr.*/listen_addr = */' \
    -e 's/^auth_type.*/auth_type = scram-sha-256/' /etc/pgbouncer/pgbouncer.ini
cat >> /etc/pgbouncer/pgbouncer.ini <<EOF
pool_mode = transaction
client_tls_sslmode = require
client_tls_ca_file = {TLS}/ca.crt
client_tls_cert_file = {TLS}/server.crt
client_tls_key_file = {TLS}/server.key
EOF
echo '"app" "secret"' > /etc/pgbouncer/userlist.txt
systemctl restart {UNIT} pgbouncer
sudo -iu postgres psql -c "create role app login password 'secret'" -c 'create database shop owner app'
sudo -iu postgres psql shop -c 'set role app' -c 'create table orders (id bigint primary key)'
sudo -iu postgres pgbackrest --stanza=main stanza-create
"""


def query(host, statement, options="shop"):
    """As psql prints it; None after an error."""
    done = host.run(f"cd; psql -XqAt -v ON_ERROR_STOP=1 {options} <<'SQL'\n{statement}\nSQL", "postgres", check=False)
    return None if done.returncode else done.stdout.strip()


def run_job(host, name):
    """Runs the first line of /etc/cron.d/NAME now."""
    user, command = host.read(f"/etc/cron.d/{name}").splitlines()[0].split(None, 6)[5:]
    host.run(f"cd; {command}", user)


class Application(threading.Thread):
    """Inserts orders, and reconnects after an error. With a host, it uses that one's network."""

    def __init__(self, dsn, host=None):
        super().__init__(daemon=True)
        self.host = host
        self.dsn, self.orders, self.errors, self.stopped = dsn, [], [], threading.Event()
        self.start()
        self.wait_for_order()

    def run(self):
        if self.host:
            with open(f"/proc/{self.host.pid}/ns/net", "rb") as network:
                assert ctypes.CDLL(None).setns(network.fileno(), 0) == 0   # for this thread only
        while not self.stopped.wait(0.2):
            try:
                with contextlib.closing(psycopg2.connect(self.dsn)) as link:
                    link.autocommit = True
                    while not self.stopped.wait(0.05):
                        number = next(ORDER_NUMBERS)
                        link.cursor().execute("insert into orders values (%s)", (number,))
                        self.orders.append(number)
            except psycopg2.Error as error:
                self.errors.append(str(error))

    def wait_for_order(self):
        """Returns all that have been acknowledged."""
        before = len(self.orders)
        wait_for(lambda: len(self.orders) > before + 1, "the application writes")
        return set(self.orders)


def orders_on(host, options="shop"):
    return set(map(int, query(host, "table orders", options).split()))


class Shop(Reader):
    """n1 with TLS, pgBackRest and PgBouncer, and the empty hosts n2, w, app and mon."""

    def __init__(self, site):
        self.site, self.application = site, None
        run("sh", "-ec", f"{NEW_KEY} -subj /CN=Company -keyout ca.key -out ca.crt", cwd=site.dir)
        hosts = in_parallel(["n1", "n2", "w", "app", "mon"], self.new_host)
        self.n1, self.n2, self.w, self.app, self.mon = hosts
        super().__init__(hosts)
        self.n1.run(LIVED_IN)

    def new_host(self, name):
        host = self.site.add(name, NUMBERS[name], "plain").boot()
        shutil.copy(package("repld" if name.startswith("n") else "repld-witness"), host.path("/srv"))
        host.write("/etc/hosts", host.read("/etc/hosts") + "".join(f"10.0.0.{n} {each}.example.com\n" for each, n in NUMBERS.items()))
        tls = host.path(TLS)
        run("sh", "-ec", f"""mkdir -p {tls}; cp ca.crt {tls}
            {NEW_KEY} -subj /CN={name}.example.com -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE \
                -addext subjectAltName=DNS:{name}.example.com,DNS:{name},DNS:db.example.com -keyout {tls}/server.key -out {tls}/server.crt""", cwd=self.site.dir)
        return host

    def _move_tools(self, name, pack, unpack):
        self.type(pack)
        shutil.copy(self.n1.path("/srv/tools.tar"), self.hosts[name].path("/srv"))
        self.type(unpack.replace("n2", name))

    def add_standby(self, name):
        pack, install, joining = examples("guide.md#2-add-the-standby")
        self._move_tools(name, pack, install)
        self.type(joining.replace("n2", name), compare=name == "n2")

    def install_pooler(self, name):
        self._move_tools(name, *examples("guide.md#optional-pgbouncer")[:2])

    def add_third_node(self):
        pack, install, *others = examples("nodes.md#add-a-node")
        self._move_tools("n3", pack, install)
        for block in others:
            self.type(block)

    def scraped(self):
        link = http.client.HTTPConnection(self.mon.ip, 9090, timeout=20)
        link.request("GET", "/api/v1/targets")
        targets = json.load(link.getresponse())["data"]["activeTargets"]
        return {each["labels"]["instance"] for each in targets if each["health"] == "up"}

    def start_application(self, section):
        """On app, with the connection string that ends this section. Its name is resolved there."""
        address = self.app.run("getent hosts db.example.com").stdout.split()[0]
        return Application(f"{examples(section)[-1].strip()}&hostaddr={address}&password=secret&sslrootcert={self.site.dir}/ca.crt", self.app)

    def build_cluster(self):
        self.follow("guide.md#1-prepare-the-primary", compare=True)
        # Until it moves to the one address, the application stays connected to n1's PgBouncer.
        self.application = Application(f"host={self.n1.ip} port=6432 dbname=shop user=app password=secret")
        self.add_standby("n2")
        self.follow("guide.md#3-add-the-witness", compare=True)
        for block in examples("guide.md#4-route-the-clients")[:-1]:
            self.type(block)
        self.start_application("guide.md#4-route-the-clients").stopped.set()
        self.install_pooler("n2")
        for block in examples("guide.md#optional-pgbouncer")[2:-1]:
            self.type(block)
        self.application.wait_for_order()
        self.application.stopped.set()
        assert self.application.errors == []
        self.application = self.start_application("guide.md#optional-pgbouncer")
        self.follow("guide.md#5-let-backups-follow-the-primary")
        self.follow("guide.md#6-set-up-alerts")
        self.follow("guide.md#7-enable-failover", compare=True)

    def wait_healthy(self):
        with contextlib.suppress(TimeoutError):
            return wait_for(lambda: self.w.run("replctl cluster show", check=False).returncode == 0, "a healthy cluster", 90)
        return self.w.run("replctl cluster show")

    def lead_with_n1(self):
        self.wait_healthy()
        self.n1.run("replctl standby switchover --to n1 --if-needed")
        self.wait_healthy()

    def backups(self):
        return json.loads(self.n1.run("pgbackrest --stanza=main --output=json info", "postgres").stdout)[0]["backup"]

    def close(self):
        if self.application:
            self.application.stopped.set()
