package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
)

// The files that a Compose project mounts by a relative path are stored as a gzip-compressed tar archive. The archive
// is split into parts, which are blobs in the managers' content store. A secret lists the blobs (File.Content), and a
// service refers to it in the usual way, so versions, rollbacks and access control apply. The node unpacks the archive
// instead of mounting the secret. A stored service may have one secret for each part.
const (
	// ProjectFilesLabel is the service label that lists the service's ProjectMounts as JSON.
	ProjectFilesLabel = SettingPrefix + "project-files"
	// ProjectPathLabel marks a secret that is part of an archive, or a volume that replaces a data directory. Its
	// value is the path in the project, such as ./conf.
	ProjectPathLabel = "com.shoal.project-path"
	// ProjectArchiveRoot is the name of the mounted file or directory in its archive.
	ProjectArchiveRoot = "root"
)

// HiddenFilesNotice starts the warning that written files hide newer files of the project. Programs use ReasonHiddenFiles.
const HiddenFilesNotice = "newer project files are not used: "

// These are the limits of one archive.
const (
	MaxProjectPart    = 5 << 19 // MaxProjectPart is the size of one part, which must fit into MaxBody as base64.
	MaxProjectBytes   = 1 << 30 // MaxProjectBytes is the total size of the unpacked files.
	MaxProjectEntries = 20_000  // MaxProjectEntries is the number of files, directories and symlinks.
	// MaxPackedProjectBytes is the size of the archive with its tar headers, before or after compression.
	MaxPackedProjectBytes = MaxProjectBytes + MaxProjectEntries*(8<<10)
)

// ProjectEntry is a file, directory or symlink of an archive, without its content.
type ProjectEntry struct {
	Name     string
	IsDir    bool `json:",omitempty"`
	Mode     int64
	UID, GID int
}

// ProjectArchive describes the deployed archive of a project path.
type ProjectArchive struct {
	Blobs   []Blob         `json:",omitempty"`
	Entries []ProjectEntry `json:",omitempty"`
}

// ProjectMount mounts a file or directory of a Compose project into a container.
type ProjectMount struct {
	Source string // Source is the path in the project, such as ./conf.
	Target string
	// ReadOnly applies to this mount. Unwritten is true if all services of the stack mount the path read-only.
	ReadOnly  bool `json:",omitempty"`
	Unwritten bool `json:",omitempty"`
	// Preview is the ID of the service's preview environment. Written files stay on the nodes when a preview is
	// removed, and the ID keeps them from a later preview with the same name.
	Preview string `json:",omitempty"`
}

// PartTarget returns the target of the secret reference for a part of a path's archive. Parts are numbered from 0.
func (m ProjectMount) PartTarget(part int) string {
	return fmt.Sprintf("project-files/%s.%d", url.PathEscape(m.Source), part)
}

// ProjectMounts returns the mounts in a service's ProjectFilesLabel. It ignores an invalid label, because the label
// was validated when the service was stored.
func ProjectMounts(labels map[string]string) []ProjectMount {
	if labels[ProjectFilesLabel] == "" {
		return nil
	}
	mounts, _ := parseProjectMounts(labels[ProjectFilesLabel])
	return mounts
}

func parseProjectMounts(value string) ([]ProjectMount, error) {
	var mounts []ProjectMount
	if err := json.Unmarshal([]byte(value), &mounts); err != nil {
		return nil, err
	}
	invalid := func(m ProjectMount) bool {
		return m.Source == "" || !path.IsAbs(m.Target) || path.Clean(m.Target) == "/" || strings.ContainsRune(m.Target, 0)
	}
	if len(mounts) == 0 || slices.ContainsFunc(mounts, invalid) {
		return nil, errors.New("each mount needs a source and an absolute target")
	}
	return mounts, nil
}

func readProjectFiles(value string, s *Settings) error {
	_, err := parseProjectMounts(value)
	s.ProjectFiles = value
	return err
}
