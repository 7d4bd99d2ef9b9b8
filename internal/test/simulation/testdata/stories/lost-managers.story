# A lost manager is demoted, removed and replaced. Then two of three managers are lost, and the third continues alone.
# The worker must find that manager, and the service must get its replicas back.
seed 1
cluster managers=3 workers=1
service-create name=web1 image=web:1 replicas=4
host-lost host=follower remove=5s then=replace
+5s quorum-lost survivor=follower after=2s return=one
