package compose

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A missing env file usually means another checkout, so the cluster provides its values. But users turn an optional
// env_file off by deleting it. The sources therefore say which folder has sent such a file.

// remoteFolder stands for all checkouts of a stack that deploys from git, whose machine and path change.
const remoteFolder = "git"

// folderOf identifies the folder that a project is loaded from.
func (s *inputs) folderOf(in Input) string {
	if in.Remote && len(in.Artifacts) == 0 {
		return remoteFolder
	}
	dir, err := filepath.EvalSymlinks(s.dir)
	if err != nil {
		dir = s.dir
	}
	return s.cluster.Machine + ":" + filepath.ToSlash(dir)
}

// dropDeletedFiles forgets the optional env files that this folder has sent, and no longer has.
func (s *inputs) dropDeletedFiles(d disk) {
	var kept []api.EnvFile
	for _, f := range s.cluster.EnvFiles {
		path := absolute(s.dir, filepath.FromSlash(f.Path))
		isNamedByFlag := slices.Contains(s.variableFiles, path)
		if f.OptionalFrom != s.folder || d.none || d.isFile(path) || isNamedByFlag {
			kept = append(kept, f)
			continue
		}
		s.notes = append(s.notes, fmt.Sprintf("dropping the values of the optional env file %s, because it was deleted here", f.Path))
	}
	s.cluster.EnvFiles = kept
}

// optionalFrom returns api.EnvFile.OptionalFrom for a file that the project has read.
func (s *inputs) optionalFrom(key string, f *envText) string {
	switch {
	case f.isRequired:
		return ""
	case f.isMounted && f.isLocal:
		return s.folder
	}
	return senderOf(s.cluster.EnvFiles, key)
}

func senderOf(files []api.EnvFile, key string) string {
	for _, f := range files {
		if f.Path == key {
			return f.OptionalFrom
		}
	}
	return ""
}
