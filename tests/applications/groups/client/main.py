"""The client of a group: `main.py create|write|read|leader`."""
import os
import socket
import sys
import time
from pathlib import Path

import databases

WRITE_INTERVAL = 0.05


def write(database):
    """Writes record after record, repeats each until it is acknowledged, and notes when it was."""
    number = None
    with open('/notes/acknowledged', 'a', buffering=1) as notes:
        while True:
            time.sleep(WRITE_INTERVAL)
            if Path('/notes/writer').read_text() != socket.gethostname():
                continue

            # Numbers from the clock stay unique when the client of another node takes over.
            number = number or time.time_ns() // 1000
            try:
                database.write(number)
            except Exception as error:
                print(time.strftime('%T'), repr(error))
                database.disconnect()
                continue
            print(number, time.time_ns() // 1_000_000, file=notes)
            number = None


database = databases.BY_SOFTWARE[os.environ['SOFTWARE']]()
match sys.argv[1]:
    case 'create':
        database.create()
    case 'write':
        write(database)
    case 'read':
        Path('/notes/stored').write_text('\n'.join(str(number) for number in database.read()))
    case 'leader':
        print(database.leader_of_whole_group())
