from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("shop", "0001_orders")]
    operations = [
        migrations.RemoveField("Order", "note_1"),
        migrations.AddField("Order", "note_2", models.TextField(null=True)),
    ]
