from alembic import op
from sqlalchemy import Column, Integer, Text

revision = "0001"
down_revision = None


def upgrade():
    op.create_table("orders", Column("id", Integer, primary_key=True), Column("note_1", Text))
