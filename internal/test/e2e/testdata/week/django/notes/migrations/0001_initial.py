from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel(
            "Note",
            [
                ("id", models.AutoField(primary_key=True)),
                ("title", models.TextField(unique=True)),
                ("file", models.FileField()),
                ("size", models.IntegerField(null=True)),
                ("published", models.BooleanField(default=False)),
            ],
        )
    ]
