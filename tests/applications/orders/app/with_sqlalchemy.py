import os

import sqlalchemy

engine = sqlalchemy.create_engine(os.environ["DATABASE_URL"], pool_pre_ping=True)


def release():
    return @RELEASE@


def add():
    with engine.begin() as database:
        database.exec_driver_sql("insert into orders (note_@RELEASE@) values ('urgent')")


def count():
    with engine.begin() as database:
        return len(database.exec_driver_sql("select note_@RELEASE@ from orders").all())
