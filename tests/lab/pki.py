"""An authority of the site, which signs certificates for hosts, as `openssl` does it."""
import datetime
import os
import shutil
import subprocess

from . import settings

CONFIG = """
[ca]
default_ca = site
[site]
database = index.txt
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = any
unique_subject = no
[any]
commonName = supplied
"""


def moment(seconds):
    """From now, as `openssl ca` wants it."""
    then = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=seconds)
    return then.strftime("%Y%m%d%H%M%SZ")


class Site:
    def __init__(self, folder, name="Site CA"):
        self.dir = folder
        os.mkdir(folder, 0o700)
        self.write("ca.cnf", CONFIG)
        self.write("index.txt", "")
        self.openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "30",
                     "-subj", f"/CN={name}", "-keyout", "ca.key", "-out", "ca.crt")

    def openssl(self, *words):
        done = subprocess.run(["openssl", *words], cwd=self.dir, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"openssl {' '.join(words)}: {done.stderr}")

    def write(self, name, text):
        with open(os.path.join(self.dir, name), "w", encoding="utf-8") as file:
            file.write(text)

    def read(self, name):
        with open(os.path.join(self.dir, name), encoding="utf-8") as file:
            return file.read()

    def sign(self, names, begins=-3600, ends=86400 * 30, key="ec -pkeyopt ec_paramgen_curve:P-256"):
        """(certificate, private key) for `names`, as subjectAltName has them; times in seconds from now."""
        self.openssl("req", "-new", "-newkey", *key.split(), "-nodes",
                     "-subj", "/CN=host", "-keyout", "host.key", "-out", "host.csr")
        self.write("host.ext", f"subjectAltName = {names}\nextendedKeyUsage = serverAuth\n")
        self.openssl("ca", "-batch", "-config", "ca.cnf", "-keyfile", "ca.key", "-cert", "ca.crt", "-notext",
                     "-startdate", moment(begins), "-enddate", moment(ends), "-extfile", "host.ext",
                     "-in", "host.csr", "-out", "host.crt")
        return self.read("host.crt"), self.read("host.key")

    def equip(self, host, believed=None, **wish):
        """Lays the three files down on a host, over those that are there. `believed`: the text of its CA file."""
        certificate, key = self.sign(wish.pop("names", f"DNS:{host.node_name}"), **wish)
        for name, text in (("ca.crt", believed or self.read("ca.crt")), ("node.crt", certificate), ("node.key", key)):
            path = os.path.join(host.dir, name)
            settings.write_file(path + ".new", text)
            os.rename(path + ".new", path)

    def lines(self, host):
        """Of the section `peer` in repld.yaml; the files are made where there are none."""
        if not os.path.exists(os.path.join(host.dir, "node.key")):
            self.equip(host)
        return [f"  ca_file: {host.dir}/ca.crt", f"  cert_file: {host.dir}/node.crt",
                f"  private_key_file: {host.dir}/node.key"]

    def close(self):
        shutil.rmtree(self.dir, ignore_errors=True)
