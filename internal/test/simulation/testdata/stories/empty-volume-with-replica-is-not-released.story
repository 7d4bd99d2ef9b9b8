# An empty volume with a replica was released and located without end while its task waited for another volume.
seed 798098131
cluster managers=3 workers=1
+0s token-create token=ci with=volume-options
+0s db-create name=db1 volume=data1 copies=2 copies.every=20s copies.failover=10s large=true with=sleep mounts=second stop=3s
+8s wait
+2.9s volume-move volume=data1 all=true
+0s volume-home volume=data1 home=h1 force=true
+100ms volume-look volume=data1 &
