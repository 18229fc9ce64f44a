"""The WAL archive of a run, kept by `cp`, pgBackRest or Barman."""
import shlex

from lab import settings


class Directory:
    def __init__(self, path):
        self.path = path
        self.store = f"test ! -f {path}/%f && cp %p {path}/tmp$$ && mv {path}/tmp$$ {path}/%f"
        self.fetch = f"cp {path}/%f %p 2>/dev/null"

    def create(self, primary):
        """Once the first server runs."""

    def cron(self, host):
        """Every few seconds."""

    def has(self, host, name):
        return host.run("sh", "-c", self.fetch.replace("%f", name).replace("%p", f"{host.dir}/fetched"), check=False).code == 0


class PgBackRest(Directory):
    def __init__(self, path):
        super().__init__(path)
        self.program = f"pgbackrest --config={path}/conf --stanza=main"
        settings.write_file(f"{path}/conf", f"[global]\nrepo1-path={path}\nlock-path={path}/lock\ncompress-type=lz4\n"
                                            "log-level-file=off\nlog-level-console=off\nlog-level-stderr=off\n")
        self.store = f"{self.program} --pg1-path=$PWD archive-push %p"
        self.fetch = f"{self.program} --pg1-path=$PWD archive-get %f %p"

    def create(self, primary):
        primary.run(*shlex.split(self.program), f"--pg1-path={primary.data}", f"--pg1-socket-path={primary.run_dir}",
                    f"--pg1-port={primary.port}", "--pg1-user=postgres", "stanza-create")

    def has(self, host, name):
        return name in host.run(*shlex.split(self.program), "repo-ls", "--recurse", "archive").out


class Barman(Directory):
    """Files are read where `barman get-wal` reads them, without starting Python for each."""

    def __init__(self, path):
        super().__init__(path)
        self.store = f"cp %p {path}/tmp$$ && mv {path}/tmp$$ {path}/main/incoming/%f"
        self.fetch = f"cp $(ls {path}/main/wals/%f {path}/main/wals/*/%f 2>/dev/null) %p 2>/dev/null"

    def create(self, primary):
        settings.write_file(f"{self.path}/conf", f"[barman]\nbarman_home = {self.path}\nlog_file = {self.path}/log\n"
                                                 f"barman_user = {primary.run('id', '-un').out.strip()}\n[main]\ndescription = main\n"
                                                 f"conninfo = {primary.local_dsn}\nbackup_method = postgres\narchiver = on\n")
        primary.run("mkdir", "-p", f"{self.path}/main/incoming")

    def cron(self, host):
        host.run("barman", "-c", f"{self.path}/conf", "archive-wal", "main")


TOOLS = {"cp": Directory, "pgbackrest": PgBackRest, "barman": Barman}
