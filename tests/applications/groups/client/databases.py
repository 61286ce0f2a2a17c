"""Each database through its usual driver, which is imported late: an image has only its own.

`leader_of_whole_group` returns the member whose loss hurts most. It raises an error unless all
members say that the group is whole.
"""
import json
import os
import subprocess
from base64 import b64decode, b64encode
from functools import cached_property
from http.client import HTTPConnection
from itertools import cycle

MEMBERS = ['db1', 'db2', 'db3']
TIMEOUT = 2


def ask(connection, path, body=None):
    connection.request('POST' if body else 'GET', path, body and json.dumps(body))
    response = connection.getresponse()
    answer = json.load(response)
    assert response.status == 200, f'{connection.host}: {answer}'
    return answer


class Database:
    members_in_turn = cycle(MEMBERS)

    @cached_property
    def connection(self):
        return self.connect(next(self.members_in_turn))

    def disconnect(self):
        vars(self).pop('connection', None)

    def create(self):
        pass


class Etcd(Database):
    def connect(self, member):
        return HTTPConnection(member, 2379, timeout=TIMEOUT)

    def write(self, number):
        ask(self.connection, '/v3/kv/put', {'key': b64encode(b'%d' % number).decode()})

    def read(self):
        all_keys = {'key': 'AA==', 'range_end': 'AA=='}
        records = ask(self.connection, '/v3/kv/range', all_keys)['kvs']
        return [int(b64decode(record['key'])) for record in records]

    def leader_of_whole_group(self, members=MEMBERS):
        names = {}
        for member in members:
            ask(self.connect(member), '/health')
            status = ask(self.connect(member), '/v3/maintenance/status', {'status': True})
            names[status['header']['member_id']] = member
        return names[status['leader']]


class SqlDatabase(Database):
    def query(self, statement, connection=None):
        cursor = (connection or self.connection).cursor()
        cursor.execute(statement)
        return cursor.fetchall() if cursor.description else []

    def create(self):
        self.query('CREATE TABLE IF NOT EXISTS records (number bigint PRIMARY KEY)')

    def read(self):
        return [number for (number,) in self.query('SELECT number FROM records')]


class Galera(SqlDatabase):
    def connect(self, member):
        import pymysql
        return pymysql.connect(host=member, user='shop', password='shop', database='shop',
                               autocommit=True, connect_timeout=TIMEOUT, read_timeout=TIMEOUT)

    def write(self, number):
        self.query(f'REPLACE INTO records VALUES ({number})')

    def leader_of_whole_group(self):
        for member in MEMBERS:
            status = dict(self.query("SHOW STATUS LIKE 'wsrep%'", self.connect(member)))
            state = status['wsrep_local_state_comment'], status['wsrep_cluster_size']
            assert state == ('Synced', '3'), f'{member}: {state}'
        return MEMBERS[0]


class Patroni(SqlDatabase):
    def connect(self, _member):
        """Connects as docs/guides/postgres-ha.md says."""
        import psycopg2
        url = 'postgresql://postgres@db1,db2,db3/?target_session_attrs=read-write&connect_timeout=2'
        connection = psycopg2.connect(url, password=os.environ['POSTGRES_PASSWORD'])
        connection.autocommit = True
        return connection

    def write(self, number):
        # DO NOTHING would acknowledge an earlier attempt that no standby may have.
        self.query(f'INSERT INTO records VALUES ({number}) '
                   f'ON CONFLICT (number) DO UPDATE SET number = {number}')

    def leader_of_whole_group(self):
        Etcd().leader_of_whole_group(['etcd1', 'etcd2', 'etcd3'])
        standbys = self.query('SELECT state, sync_state FROM pg_stat_replication ORDER BY 2')
        assert standbys == [('streaming', 'async'), ('streaming', 'sync')], standbys
        members = ask(HTTPConnection('db1', 8008, timeout=TIMEOUT), '/cluster')['members']
        roles = {member['role']: member['name'] for member in members}
        assert roles.keys() == {'leader', 'sync_standby', 'replica'}, roles
        return roles['leader']


class Valkey(Database):
    def server(self, host, port=6379):
        import redis
        return redis.Redis(host, port, socket_timeout=TIMEOUT, retry=None)

    def write(self, number):
        self.connection.set(number, '')

    def read(self):
        return [int(key) for key in self.connection.scan_iter(count=1000)]


class ValkeyCluster(Valkey):
    def connect(self, member):
        import redis
        return redis.RedisCluster(member, socket_timeout=TIMEOUT)

    def create(self):
        addresses = [f'{member}:6379' for member in MEMBERS]
        command = ['valkey-cli', '--cluster-yes', '--cluster', 'create', *addresses]
        subprocess.run(command, check=True, timeout=60)

    def leader_of_whole_group(self):
        for member in MEMBERS:
            info = self.server(member).cluster('info')
            state = info['cluster_state'], info['cluster_slots_ok']
            assert state == ('ok', '16384'), f'{member}: {state}'
        return MEMBERS[0]


class Sentinel(Valkey):
    SENTINELS = [(f'sentinel{number}', 26379) for number in (1, 2, 3)]

    def connect(self, _member):
        import redis
        return redis.Sentinel(self.SENTINELS, socket_timeout=TIMEOUT).master_for('shop')

    def leader_of_whole_group(self):
        infos = {member: self.server(member).info('replication') for member in MEMBERS}
        roles = {member: info.get('master_link_status', 'master') for member, info in infos.items()}
        assert sorted(roles.values()) == ['master', 'up', 'up'], roles
        master = next(member for member in MEMBERS if roles[member] == 'master')

        for host, port in self.SENTINELS:
            view = self.server(host, port).sentinel_master('shop')
            state = view['ip'], view['flags'], view['num-slaves'], view['num-other-sentinels']
            assert state == (master, 'master', 2, 2), f'{host}: {state}, but the master is {master}'
        return master


BY_SOFTWARE = {'etcd': Etcd, 'galera': Galera, 'patroni': Patroni,
               'valkey-cluster': ValkeyCluster, 'sentinel': Sentinel}
