# The root CA is replaced, and every node gets a new certificate.
cluster managers=1 workers=1
service-create name=web image=web:1 replicas=2 port=8100
+1s crash-point
ca-rotate
complete-command
