package api

// ReasonCode is the machine-readable code in a Reason. The values are stored and sent, so they never change. Later
// releases may add values. The code is empty if there is nothing to add to a state or to the kind of an error.
//
// The API reference is generated from this file: each group is a table, and the comment after a code is its description.
type ReasonCode string

// The status of a task.
const (
	ReasonBackoff        ReasonCode = "Backoff"        // The task waits for its restart delay. Fields: Failures, Cause, CauseCode.
	ReasonNoSuitableNode ReasonCode = "NoSuitableNode" // Every node refuses the task. Fields: Volume.
	ReasonUnschedulable  ReasonCode = "Unschedulable"  // The task needs something other than a node, such as an IP address. Fields: Volume.
	ReasonWaitsForWriter ReasonCode = "WaitsForWriter" // The task waits because another task still writes to the same volume.
	ReasonWaitsForLease  ReasonCode = "WaitsForLease"  // The service allows only one task at a time, and another task may still be running.
	ReasonWaitsForMember ReasonCode = "WaitsForMember" // An update or a move waits until another member of the anti-affinity group is healthy.
	ReasonWaitsForGroup  ReasonCode = "WaitsForGroup"  // The task waits for another task of its sidecar group.
	ReasonLeaseExpired   ReasonCode = "LeaseExpired"   // The leader has ended the task because its node did not renew the lease.
	ReasonLeaseLost      ReasonCode = "LeaseLost"      // The node has stopped the task because it could not renew the lease.
	ReasonPulling        ReasonCode = "Pulling"        // The error text is the progress of an image pull.
	ReasonNoImage        ReasonCode = "NoImage"        // The node cannot get the image.
	ReasonPortInUse      ReasonCode = "PortInUse"      // A port in host mode is in use on the node. Fields: Owner.
	ReasonVolumeMissing  ReasonCode = "VolumeMissing"  // The volume's home node has lost the data.
	ReasonStartFailed    ReasonCode = "StartFailed"    // The engine could not start the container.
	ReasonNotHealthyYet  ReasonCode = "NotHealthyYet"  // The health check fails, but the task has never been healthy and still has time to start.
	ReasonWorksOnData    ReasonCode = "WorksOnData"    // The task is not ready in time, but gets more time because its new image has written to its data.
	ReasonOOMKilled      ReasonCode = "OOMKilled"      // The kernel has killed the task for lack of memory.
	ReasonStoppedOutside ReasonCode = "StoppedOutside" // Something other than shoal has stopped the container.
	ReasonInterrupted    ReasonCode = "Interrupted"    // The container has ended with its engine or host, or was killed or removed outside of shoal.
	ReasonStaysOnNode    ReasonCode = "StaysOnNode"    // The node is down, and the label shoal.stay prevents a replacement.

	ReasonWaitsForDependent ReasonCode = "WaitsForDependent" // The old task keeps running until a service that depends on it has stopped.
)

// The status of an update.
const (
	ReasonUpdating          ReasonCode = "Updating"          // The update is in progress. Fields: NoNode.
	ReasonUpdateCompleted   ReasonCode = "UpdateCompleted"   // The update has completed. Fields: Failures.
	ReasonTaskFailed        ReasonCode = "TaskFailed"        // A new task failed, which has paused or rolled back the update. Fields: Task, OldTaskKept.
	ReasonRollbackRequested ReasonCode = "RollbackRequested" // A rollback that a user has requested is in progress.
	ReasonRollbackCompleted ReasonCode = "RollbackCompleted" // A rollback that a user has requested has completed.
	ReasonBeforeRunning     ReasonCode = "BeforeRunning"     // The update waits for the command in shoal.before. Fields: NoNode.
	ReasonBeforeFailed      ReasonCode = "BeforeFailed"      // The command in shoal.before has failed. Fields: Task, Cause.
	ReasonCanaryEnded       ReasonCode = "CanaryEnded"       // The cluster has removed the service's canary.
	ReasonServiceStopping   ReasonCode = "ServiceStopping"   // The service is being stopped.
	ReasonServiceStopped    ReasonCode = "ServiceStopped"    // The service is stopped.
	ReasonServiceStarting   ReasonCode = "ServiceStarting"   // The service is being started.
	ReasonServiceStarted    ReasonCode = "ServiceStarted"    // The service has been started.
	ReasonScheduled         ReasonCode = "Scheduled"         // The service is a scheduled job. Fields: Run.
	ReasonNoSchedule        ReasonCode = "NoSchedule"        // The service is a job that runs only on request. Fields: Run.
)

// The status of a service's routes.
//
// See RouteStatus. If a route fails an update, the update has ReasonTaskFailed.
const (
	ReasonRouteStarting ReasonCode = "RouteStarting" // No task accepts connections yet, but the tasks still have time.
	ReasonRouteRefused  ReasonCode = "RouteRefused"  // No task accepts connections on the port of a route.
	ReasonRouteErrors   ReasonCode = "RouteErrors"   // A route answers most requests with a 5xx status.
)

// The status of a node.
const (
	ReasonNodeLeft      ReasonCode = "NodeLeft"      // The node has left the cluster.
	ReasonNoHeartbeat   ReasonCode = "NoHeartbeat"   // The leader gets no heartbeats from the node.
	ReasonNoEngine      ReasonCode = "NoEngine"      // The node's Docker engine is unavailable.
	ReasonConflict      ReasonCode = "Conflict"      // The node has an IP address or a key of another node.
	ReasonNetworkFailed ReasonCode = "NetworkFailed" // The node cannot set up the cluster's networks at the moment.
)

// Errors.
const (
	ReasonNotFound             ReasonCode = "NotFound"             // The object does not exist, or the caller may not see it. Fields: Kind, Name.
	ReasonNoReleases           ReasonCode = "NoReleases"           // The stack has no releases, or does not exist. Fields: Name.
	ReasonSuperseded           ReasonCode = "Superseded"           // A later deployment, rollback or removal has taken over the stack. Fields: Name.
	ReasonStackBusy            ReasonCode = "StackBusy"            // The deployment must wait for another deployment of the stack.
	ReasonStackProtected       ReasonCode = "StackProtected"       // The protection of the stack does not allow the change. Fields: Name.
	ReasonCanceled             ReasonCode = "Canceled"             // A user has canceled the deployment of the stack. Fields: Name.
	ReasonRegistryOutage       ReasonCode = "RegistryOutage"       // A deployment was refused while a registry did not answer about a tag that it has resolved before.
	ReasonUnanswered           ReasonCode = "Unanswered"           // The change needs an answer to a question of its dry run. Name is the question's ID. Fields: Name.
	ReasonNodeHasData          ReasonCode = "NodeHasData"          // A node cannot leave or be removed, because the cluster would lose data with it.
	ReasonNoRoomForPoint       ReasonCode = "NoRoomForPoint"       // A node does not have enough free disk space for a restore point.
	ReasonNoRoomForReplica     ReasonCode = "NoRoomForReplica"     // A node does not have enough free disk space for a volume replica, or for a volume that moves there.
	ReasonNotFromGit           ReasonCode = "NotFromGit"           // The stack is not deployed from git, or does not exist. Fields: Name.
	ReasonOutOfSequence        ReasonCode = "OutOfSequence"        // The object has changed since the caller read it: read it again, and retry.
	ReasonNetworkInUse         ReasonCode = "NetworkInUse"         // The network cannot be removed. Kind says what uses it. Fields: Kind.
	ReasonVolumeInUse          ReasonCode = "VolumeInUse"          // A container on the node uses the volume. Fields: Name.
	ReasonTargetFull           ReasonCode = "TargetFull"           // A backup target has refused a write, probably because it is full.
	ReasonChangesLost          ReasonCode = "ChangesLost"          // A target no longer has the changes that a continuous backup continues.
	ReasonClusterEmpty         ReasonCode = "ClusterEmpty"         // The cluster has no content, so a restore can replace it once it has only one node.
	ReasonNotManager           ReasonCode = "NotManager"           // The node is not a manager, or cannot serve as one at the moment.
	ReasonNoAdvertiseAddress   ReasonCode = "NoAdvertiseAddress"   // The node cannot choose an IP address to advertise: the request must name one.
	ReasonNodeNotConnected     ReasonCode = "NodeNotConnected"     // The node has no connection to the leader. Fields: Name.
	ReasonNodeRemoved          ReasonCode = "NodeRemoved"          // The calling node was removed from the cluster.
	ReasonWrongNode            ReasonCode = "WrongNode"            // Another node than the expected one answers at an IP address.
	ReasonUnknownEndpoint      ReasonCode = "UnknownEndpoint"      // The method and path are unknown, usually because the daemon or the leader is too old.
	ReasonConnectionNotAllowed ReasonCode = "ConnectionNotAllowed" // The connection may not use the endpoint, or a manager has forwarded a path that the leader does not know.
	ReasonUnknownMethod        ReasonCode = "UnknownMethod"        // A node is too old for a call of the leader. Fields: Name.
)

// The warnings of a task.
const (
	ReasonEngineWarning ReasonCode = "EngineWarning" // The Docker engine has warned when it created the container, or has refused the default log driver.
	ReasonVolumeOptions ReasonCode = "VolumeOptions" // A volume already exists on the node, with other options than the mount has.
	ReasonEarlierData   ReasonCode = "EarlierData"   // The task has started with older data, after a failover or a restore. Fields: Name.
	ReasonHiddenFiles   ReasonCode = "HiddenFiles"   // Files that a container has changed hide newer files of the project.
	ReasonFileConflicts ReasonCode = "FileConflicts" // Files that containers wrote conflict with other files, and were set aside.
	ReasonStopTimeout   ReasonCode = "StopTimeout"   // The task was killed, because it did not exit within its grace period.
	ReasonImageVolume   ReasonCode = "ImageVolume"   // The data of the image's VOLUME is not stored in the volume or host path above it. Fields: Path, Name.
)

// The notes of an explanation, and the warnings of a dry run.
const (
	ReasonNotListening       ReasonCode = "NotListening"       // No task listens on a port. Fields: Port, LastPort.
	ReasonPortUnchecked      ReasonCode = "PortUnchecked"      // The nodes could not tell whether a task listens on a port. Fields: Port, LastPort.
	ReasonTaskWarning        ReasonCode = "TaskWarning"        // A running task has warnings. Fields: Name.
	ReasonTaskMayResume      ReasonCode = "TaskMayResume"      // A task may still run on a node that is down. Fields: Name.
	ReasonUpdateUnfinished   ReasonCode = "UpdateUnfinished"   // An update or a rollback is in progress, or paused.
	ReasonBeforeCommand      ReasonCode = "BeforeCommand"      // The note is about the command in shoal.before.
	ReasonLifecycleHook      ReasonCode = "LifecycleHook"      // The note describes a lifecycle hook.
	ReasonSidecarGroup       ReasonCode = "SidecarGroup"       // The note describes the service's part in a group of sidecars.
	ReasonLeftToCronjob      ReasonCode = "LeftToCronjob"      // Only swarm-cronjob starts the job, until its next update.
	ReasonAffinityUnmet      ReasonCode = "AffinityUnmet"      // Tasks are not placed as shoal.apart or shoal.near asks.
	ReasonUnbalanced         ReasonCode = "Unbalanced"         // Some tasks would be on other nodes if they were placed now.
	ReasonMissingRuntime     ReasonCode = "MissingRuntime"     // No node has the service's runtime.
	ReasonIneffectiveSetting ReasonCode = "IneffectiveSetting" // A setting is in the wrong place, or cannot have its effect.
	ReasonAbsentClient       ReasonCode = "AbsentClient"       // The label shoal.allow-from names a client that does not exist or cannot connect.
	ReasonRouteLabel         ReasonCode = "RouteLabel"         // A label of a route cannot be used, or conflicts with another route. Fields: Label.
	ReasonRouteWarning       ReasonCode = "RouteWarning"       // A route may not work as intended, for another cause than one of its labels.
	ReasonCertificate        ReasonCode = "Certificate"        // The note says how a certificate is ordered, or why the order fails.
	ReasonPolicyViolation    ReasonCode = "PolicyViolation"    // The service violates a policy.
	ReasonImageUpdates       ReasonCode = "ImageUpdates"       // The note is about automatic image updates.
	ReasonImageCopies        ReasonCode = "ImageCopies"        // The note is about the copies of an image that no registry has.
	ReasonSecretVariable     ReasonCode = "SecretVariable"     // The note is about an environment variable that refers to a secret.
	ReasonDataLeftBehind     ReasonCode = "DataLeftBehind"     // A task that starts on another node does not find some of its data.
	ReasonVolumeHomeDown     ReasonCode = "VolumeHomeDown"     // The home node of a volume is unavailable.
	ReasonVolumeWarning      ReasonCode = "VolumeWarning"      // The data of a volume may be lost, unprotected or written by several tasks.
)

// The outcome of an operation on a volume.
const (
	ReasonPartialRestore ReasonCode = "PartialRestore" // The restore has skipped damaged files. Fields: Name.
	ReasonMemberSaved    ReasonCode = "MemberSaved"    // Another volume of the group is in the same backup. Fields: Name.
	ReasonMemberMissing  ReasonCode = "MemberMissing"  // Another volume of the group is not in the backup.
)

// The findings of doctor.
const (
	ReasonWrongDataPath ReasonCode = "WrongDataPath" // The node does not have its data path address, and no packet to it arrives. Fields: Name.
)
