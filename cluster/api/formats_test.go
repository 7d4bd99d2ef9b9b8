package api

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/golden"
)

func TestFormats(t *testing.T) {
	golden.Check(t, map[string]any{
		"certificate-changes": new(CertificateChanges),
		// These types are stored.
		"cluster": new(Cluster), "node": new(Node), "service": new(Service), "revision": new(Revision),
		"task": new(Task), "network": new(Network), "guest": new(ContainerAttachment), "file": new(File),
		"piece": new(Chunk), "registry": new(Registry), "quota": new(Quota), "policy": new(Policy), "verdict": new(Verdict),
		"audit": new(Audit), "audit-block": new(AuditBlock), "audit-delivery": new(AuditDelivery), "audit-check": new(AuditCheck),
		"kinds": []Kind{
			KindCluster, KindNode, KindService, KindRevision, KindTask, KindNetwork, KindContainerAttachment,
			KindSecret, KindConfig, KindChunk, KindRegistry, Kind(RotationTrust), Kind(RotationIssue),
			KindToken, KindRole, KindQuota, KindPolicy, KindVerdict, KindAudit, KindAuditBlock, KindAuditDelivery,
		},
		"volume": new(Volume),
		"volume-words": []string{
			string(KindVolume), string(VolumeLocating), string(VolumeShared), string(VolumeRemoving), string(OperationMove), string(OperationFailover), string(OperationBackup),
			string(OperationRestore), string(PhaseCopying), string(PhasePreparing), string(PhaseStopping), string(PhaseArriving),
		},
		"trash-entry": new(TrashEntry), "undelete": new(Undelete),
		"data-words":     []string{TrashPrefix, PruneGuardOption, PruneGuardValue, string(JobIdentify), " is gone from its home ", VolumeStateMissing, VolumeStateConflict},
		"receiver":       new(Receiver),
		"receiver-words": []ReceiverType{ReceiverType(KindReceiver), ReceiverSlack, ReceiverMatrix, ReceiverNtfy, ReceiverEmail, ReceiverWebhook},
		"git-stack":      new(GitStack), "hook": new(Hook),
		"git-words":     []GitState{GitState(KindGitStack), GitState(KindHook), GitDeploying, GitDeployed, GitRefused, GitFailed},
		"stack-preview": new(StackPreview), "release": new(Release),
		"release-words": []ReleaseResult{
			ReleaseResult(KindStackPreview), ReleaseDeploying, ReleaseSucceeded, ReleaseFailed, ReleaseRolledBack, ReleaseUnplaceable, ReleaseTimedOut, ReleaseUnfinished, ReleaseConverging,
		},
		"stored-release": new(StoredRelease), "stack-origin": new(StoredStack), "deployment-order": new(DeploymentOrder),
		"release-types": []ReleaseType{
			ReleaseOfFiles, ReleaseOfRollback, ReleaseOfRestore, ReleaseOfImages, ReleaseOfOneOff, ReleaseOfScaling, ReleaseOfOutside,
		},
		"release-kinds":     []Kind{KindRelease, KindStoredStack, KindDeploymentOrder, KindDataVersion},
		"stored-deployment": new(StoredDeployment), "deployment-log": new(DeploymentLog),
		"deployment-plan":    new(DeploymentPlan),
		"deployment-request": new(DeploymentRequest), "deployment-update": new(DeploymentUpdate),
		"deployment-words": []string{
			string(KindDeployment), string(KindDeploymentLog), string(DeploymentRunning), string(DeploymentRollingBack),
			string(DeploymentWatching), string(DeploymentFinished), string(ReleaseCanceled), string(ReleaseRollbackFailed), string(ReleaseSuperseded),
		},
		"stack-variables": new(StackVariables), "stack-sources": new(StackSources), "variable-status": new(VariableStatus),
		"variable-change": new(VariableChange), "variable-result": new(VariableResult),
		"stack-inputs": new(StackInputs), "input-request": new(InputRequest), "input-values": new(InputValues),
		"variable-words": []string{
			string(KindStackVariables), string(KindStackSources), string(VariableDeployed), string(VariablePending), string(VariableUnused),
			KeptSecretData, variableReference, StoppedByFileLabel,
		},
		"backup-target": new(FullBackupTarget), "backup-status": new(FullBackupStatus), "restore": new(Restore),
		"restore-words": []RestorePhase{
			RestorePhase(KindFullBackupTarget), RestorePhase(KindRestore), RestoreNodes, RestoreData, RestoreStarting, RestoreEnded,
		},
		"restore-point": new(RestorePoint), "point-status": new(PointStatus), "point-request": new(PointRequest),
		"point-result": new(PointResult),
		"point-words": []string{
			string(KindRestorePoint), string(PointReading), string(PointStoring), string(PointComplete), string(PointRemoving),
			string(JobListPoints), string(JobRemovePoint),
			string(PointForUndo), string(PointForPreview), PointsVolume, RestoringDataLabel, IsolationLabel,
		},
		"data-version":        new(DataVersion),
		"more-receiver-words": []ReceiverType{ReceiverDiscord, ReceiverTeams, ReceiverHeartbeat},
		"s3-addressing-words": []S3Addressing{S3PathStyle, S3VirtualHosted},
		"one-off-words":       []OneOffKind{OneOffBefore, OneOffRun},
		// These types are exchanged with clients.
		"stack-rollback": new(Rollback), "stack-preview-request": new(StackPreviewRequest), "run-options": new(RunOptions),
		"build-question": new(BuildQuestion), "build-plan": new(BuildPlan), "build-request": new(BuildRequest), "build-file": new(BuildFile), "build-result": new(BuildResult),
		"git-change": new(GitChange), "git-plan": new(GitPlan),
		"git-status": new(GitStatus), "hook-summary": new(HookSummary), "hook-result": new(HookResult), "hook-words": []HookState{HookAccepted, HookSucceeded, HookFailed, HookTimedOut},
		"receiver-request": new(ReceiverRequest), "receiver-summary": new(ReceiverSummary),
		"receiver-rotation": new(ReceiverRotation), "alert-list": new(AlertList), "log-entry": new(LogEntry),
		"volume-status": new(VolumeStatus), "volume-move": new(VolumeMove), "volume-change": new(VolumeChange), "backup-request": new(BackupRequest), "started": new(Started),
		"client-cert-request": new(ClientCertRequest), "client-cert": new(ClientCert), "explanation": new(Explanation),
		"revision-summary": new(RevisionSummary), "preview-request": new(PreviewRequest), "preview": new(Preview),
		"rebalance": new(Rebalance), "usage": new(ClusterUsage), "usage-history": new(UsageHistory), "disk": new(ClusterDisk), "local-image": new(LocalImage), "targets": new(TargetGroup), "run-summary": new(RunSummary),
		"quota-change": new(QuotaChange), "quota-status": new(QuotaStatus),
		"policy-summary": new(PolicySummary), "policy-problem": new(PolicyProblem),
		"token-request": new(TokenRequest), "token-change": new(TokenChange), "token-secret": new(TokenSecret), "token-summary": new(TokenSummary), "permission": new(Permission),
		"address-status":     new(AddressStatus),
		"join-token-request": new(JoinTokenRequest), "join-token-secret": new(JoinTokenSecret), "paths": new(ClusterPaths),
		// These types are exchanged with nodes.
		"node-image": new(NodeImage), "image-info": new(ImageInfo), "image-source": new(ImageSource),
		"route-question": new(RouteQuestion), "route-traffic": new(RouteTraffic), "proxy-status": new(ProxyStatus), "self-test": new(SelfTest),
		// These are the frames of an exec stream.
		"exec-options": new(ExecOptions), "exec-size": new(Size), "exec-result": new(ExecResult),
		"exec-frames": string([]byte{
			byte(FrameOptions), byte(FrameStdin), byte(FrameEOF), byte(FrameSize),
			byte(FrameStdout), byte(FrameStderr), byte(FrameResult),
		}),
	})
}
