package api

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// Project files become data when a container writes to them. The node then lists their folder in Node.WrittenFiles,
// and the leader stores a Volume of the type DataProjectFiles.

// projectFilesInfix precedes the hash at the end of a ProjectFilesName.
const projectFilesInfix, projectFilesHashLen = ".files-", 8

// ProjectFolder returns the ID of the folder in which nodes keep a path's files. The services of a stack share the
// folder. A service without a stack has its own.
func ProjectFolder(stack, serviceID string, m ProjectMount) string {
	owner := "stack " + stack
	if stack == "" {
		owner = "service " + serviceID
	}
	key := fmt.Appendf(nil, "%q %q %s %t", owner, m.Preview, stableQuote(m.Source), m.Unwritten)
	return fmt.Sprintf("%.12x", sha256.Sum256(key))
}

// ProjectFilesName returns the name of the Volume for what a stack's containers write to a project path, such as
// shop_app-db.files-1a2b3c4d. The name must never change, because backups are stored under it.
func ProjectFilesName(stack string, m ProjectMount) string {
	const maxWords = 40
	m.Unwritten = false
	isSeparator := func(r rune) bool { return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') }
	words := cmp.Or(strings.Join(strings.FieldsFunc(m.Source, isSeparator), "-"), "project")
	return stack + "_" + words[max(0, len(words)-maxWords):] + projectFilesInfix + ProjectFolder(stack, "", m)[:projectFilesHashLen]
}

// CutProjectFilesName reports whether a name contains a ProjectFilesName, as the names of its volume replicas and of
// its entries in the trash do. It returns the text that follows the ProjectFilesName.
func CutProjectFilesName(name string) (after string, found bool) {
	_, rest, _ := strings.CutLast(name, projectFilesInfix)
	hash, after, _ := strings.Cut(rest, ".")
	return after, len(hash) == projectFilesHashLen && strings.Trim(hash, "0123456789abcdef") == ""
}

// IsProjectFilesName reports whether a name has the form of a ProjectFilesName.
func IsProjectFilesName(name string) bool {
	after, found := CutProjectFilesName(name)
	return found && after == ""
}

// ProjectFileMounts returns a spec's mounts of the project files that some service of its stack may write.
func ProjectFileMounts(spec *swarm.ServiceSpec) (mounts []VolumeMount) {
	stack := spec.Labels[StackLabel]
	for _, m := range ProjectMounts(spec.Labels) {
		if m.Unwritten || stack == "" {
			continue
		}
		name := ProjectFilesName(stack, m)
		mount := VolumeMount{
			Type:     DataProjectFiles,
			Source:   name,
			Name:     name,
			Folder:   ProjectFolder(stack, "", m),
			Target:   m.Target,
			ReadOnly: m.ReadOnly,
			Labels:   map[string]string{StackLabel: stack, ProjectPathLabel: m.Source},
		}
		if Global(spec.Mode) {
			mount.Homeless = "the service is global"
		}
		mounts = append(mounts, mount)
	}
	return mounts
}

// WrittenFiles is the part of a Volume that only project files have. Their tasks already run when the Volume is stored.
type WrittenFiles struct {
	// Folder is the ProjectFolder. It is empty until a service mounts files that were restored from a backup.
	Folder string `json:",omitempty"`
	// PerNode names the services whose tasks use the files of their own nodes. These services have written on other
	// nodes than the home node, or cannot run there.
	PerNode []string `json:",omitempty"`
	// HomeChosen is true once a user or an operation has chosen the data. Files on other nodes no longer count then.
	HomeChosen bool `json:",omitempty"`
}

// IsPerNodeFor reports whether a service is exempt from running on a volume's home node. The volume may be nil.
func (v *Volume) IsPerNodeFor(s *Service) bool {
	return v != nil && slices.Contains(v.Files.PerNode, s.Spec.Name)
}

// HasAbandonedFilesOf reports whether a task mounts lost project files that a user has decided to continue without. Unlike
// a volume of the engine, such files can disappear while a container uses them. Only a new task creates the volume again.
func (v *Volume) HasAbandonedFilesOf(t *Task) bool {
	startsEmpty := v.Type == DataProjectFiles && !v.Created && !v.RepairedAt.IsZero()
	isMoving := v.Operation != nil && v.Operation.Kind != OperationBackup
	if !startsEmpty || isMoving || t.NodeID == "" || t.NodeID != v.Home {
		return false
	}
	return !slices.ContainsFunc(t.HomeVolumes(), func(own TaskVolume) bool { return own.Name == v.Name && own.Data.ID == v.Data.ID })
}

// TaskFiles is the leader's information about a task's project files.
type TaskFiles struct {
	// Barriers has the FileBarrier.Revision of each path that has a barrier, by ProjectFilesName.
	Barriers map[string]string `json:",omitempty"`
}

// FileAuthors records the callers with limited roles whose code could write to a project path. It outlives the stack,
// because written files and their backups do.
type FileAuthors struct {
	Stack, Folder string
	// Current lists the authors who may have written to the path's present files.
	Current []ImageAuthor `json:",omitempty"`
	// Former lists the authors who can only have written to files that are now in backups or in the trash.
	Former []ImageAuthor `json:",omitempty"`
	// Services lists the IDs of the services that mounted the path when an author last had access to it.
	Services []string    `json:",omitempty"`
	Barrier  FileBarrier `json:",omitzero"`
}

// FileBarrier marks the revision with which a service got more privileges while nothing was written to its project
// files. The earlier tasks can still write until they stop, so nodes do not pass their files on to later tasks.
type FileBarrier struct {
	ServiceID, Revision string
	Number              uint64
}
