"""Runs a database in /data, checks it, and commits numbered rows until it is stopped.

    ledger.py postgres|mariadb|sqlite|lmdb write|check

Each commit also moves money between accounts, so a copy that mixes two instants has a wrong sum. It prints `HOST TIME found ROWS`
at its start, and `HOST TIME wrote ROW` after each commit, or appends that to the file in $LEDGER. Times are milliseconds since 1970.
"""

import os
import random
import signal
import socket
import subprocess
import sys
import time

ACCOUNTS = 5000
PADDING = "x" * 200
POSTGRES = "/usr/lib/postgresql/15/bin/"


class Sql:
    server = None

    def serve(self, command, connect, not_yet):
        self.server = subprocess.Popen(command, user=999, stdout=sys.stderr)
        while True:
            assert self.server.poll() is None, "the server has ended"
            try:
                return connect()
            except not_yet:
                time.sleep(0.05)

    def run(self, *statements):
        cursor = self.connection.cursor()
        for statement in statements:
            cursor.execute(statement)
        row = cursor.description and cursor.fetchone()
        self.connection.commit()
        return row

    def check(self, is_new):
        if is_new:
            accounts = ",".join(f"({it}, 0, '{PADDING}')" for it in range(ACCOUNTS))
            self.run(
                "create table entries (id int primary key)",
                "create table accounts (id int primary key, money int, padding text)",
                f"insert into accounts values {accounts}",
            )
        assert self.run("select count(*), sum(money) from accounts") == (ACCOUNTS, 0)
        count, last = self.run("select count(*), coalesce(max(id), 0) from entries")
        assert count == last
        return count

    def commit(self, row, moves):
        updates = [f"update accounts set money = money + {money} where id = {account}" for account, money in moves]
        self.run(f"insert into entries values ({row})", *updates)

    def close(self):
        self.connection.close()
        if self.server:
            self.server.terminate()
            self.server.wait()


class Postgres(Sql):
    def __init__(self, is_new):
        import psycopg2

        if is_new:
            subprocess.run([POSTGRES + "initdb", "-kN", "--wal-segsize=1", "-U", "postgres", "/data"], user=999, stdout=sys.stderr, check=True)
        if os.path.exists("/data/postmaster.pid"):
            os.remove("/data/postmaster.pid")
        command = [POSTGRES + "postgres", "-D", "/data", "-k", "/tmp", "-c", "max_wal_size=8MB"]
        self.connection = self.serve(command, lambda: psycopg2.connect("host=/tmp user=postgres"), psycopg2.OperationalError)


class Mariadb(Sql):
    def __init__(self, is_new):
        import pymysql

        command = "mariadbd --no-defaults --datadir=/data --socket=/tmp/db --skip-grant-tables --innodb-log-file-size=4M".split()
        self.connection = self.serve(command, lambda: pymysql.connect(unix_socket="/tmp/db", user="root"), pymysql.OperationalError)
        self.run("create database if not exists ledger", "use ledger")
        if is_new:
            # New files survive a crash only after their first shutdown, as in mariadb-install-db.
            self.close()
            self.__init__(False)


class Sqlite(Sql):
    def __init__(self, _):
        import sqlite3

        self.connection = sqlite3.connect("/data/db")
        assert self.run("pragma journal_mode = wal", "pragma integrity_check") == ("ok",)


class Lmdb:
    """Writes through a mapping and never syncs, so the times of its file don't change."""

    def __init__(self, _):
        import lmdb

        self.db = lmdb.open("/data", map_size=64 << 20, writemap=True, sync=False)
        self.close = self.db.close

    def check(self, _):
        with self.db.begin() as it:
            assert sum(int(money) for key, money in it.cursor() if key != b"rows") == 0
            return int(it.get(b"rows", 0))

    def commit(self, row, moves):
        with self.db.begin(write=True) as it:
            it.put(b"rows", b"%d" % row)
            for account, money in moves:
                it.put(b"%d" % (account % 50), b"%d" % (int(it.get(b"%d" % (account % 50), 0)) + money))


def main(kind, task):
    stopping = []
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    output = open(os.environ["LEDGER"], "a") if "LEDGER" in os.environ else sys.stdout

    def tell(what, row):
        output.write(f"{socket.gethostname()} {time.time_ns() // 10**6} {what} {row}\n")
        output.flush()

    is_new = task == "write" and not os.listdir("/data")
    if is_new:
        os.chown("/data", 999, 999)
    database = {"postgres": Postgres, "mariadb": Mariadb, "sqlite": Sqlite, "lmdb": Lmdb}[kind](is_new)
    row = database.check(is_new)
    tell("found", row)
    open("/tmp/ready", "w").close()
    while task == "write" and not stopping:
        row += 1
        database.commit(row, zip(random.sample(range(ACCOUNTS), 2), (7, -7)))
        tell("wrote", row)
        time.sleep(float(os.environ.get("PAUSE", 0.001)))
    database.close()


main(*sys.argv[1:])
