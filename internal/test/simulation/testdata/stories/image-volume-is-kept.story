# The volume at an image's VOLUME path below a mount is replicated, and moves with the volume above it.
seed 1
cluster managers=1 workers=2
db-create name=db1 volume=data1 copies=2 mounts=image
+5s replica-wait volume=data1
+5s volume-move volume=data1 all=true
