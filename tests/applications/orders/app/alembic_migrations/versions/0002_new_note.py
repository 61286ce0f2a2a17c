from alembic import op
from sqlalchemy import Column, Text

revision = "0002"
down_revision = "0001"


def upgrade():
    op.drop_column("orders", "note_1")
    op.add_column("orders", Column("note_2", Text))
