# A webhook call outlasts a long power cut, and then tries the image again that was rolled back automatically.
seed 30155267
cluster managers=1 workers=0
+0s db-create name=db1 volume=data1 large=true with=stay stop=3s
+0s git-commit stack=repo v=1 with=before,config,latest,rollback,route replicas=2
+0s git-follow token=true
+0s engine-hang host=runs:repo_web for=9.2s after=679ms &
+1s stack-image-push stack=repo v=2 with=latest flaw=crash webhook=true
+10s git-commit stack=repo v=1 with=before,config,latest,rollback,route replicas=2 readme=1 webhook=true &
+1s home-lost volume=data1 for=28.3s
