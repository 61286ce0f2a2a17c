from alembic import context

from with_sqlalchemy import engine

with engine.begin() as database:
    context.configure(connection=database)
    context.run_migrations()
