"""Creates the table of orders."""

from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel(
            name="Order",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("quantity", models.PositiveIntegerField()),
                ("is_confirmed", models.BooleanField(default=False)),
                ("is_packed", models.BooleanField(default=False)),
                ("invoice", models.TextField(default="")),
            ],
        ),
    ]
