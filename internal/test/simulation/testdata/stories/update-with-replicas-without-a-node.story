# Only one of three replicas can have the host port. The update does not wait for the other two.
seed 386462626
cluster managers=1 workers=0
+0s service-create name=web1 image=web:1 replicas=3 update-order=stop-first host-port=8732 detach=true
+1s service-update name=web1
