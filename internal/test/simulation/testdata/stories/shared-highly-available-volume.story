# Every kind of writer shares a highly available volume. All stay through a short outage, and stop before a failover.
seed 1
cluster managers=3 workers=0
db-create name=db1 volume=data1 ha=true
+5s replica-wait volume=data1
db-share name=db1 volume=data1 with=replicas for=60s &
db-share name=db1 volume=data1 with=job for=60s &
db-share name=db1 volume=data1 with=sidecar for=60s &
db-share name=db1 volume=data1 with=hook for=60s &
db-share name=db1 volume=data1 with=migration for=60s &
+8s home-lost volume=data1 for=5s cut=true
+8s one-off name=db1 kind=db run=1m &
+2s home-lost volume=data1 for=30s cut=true
