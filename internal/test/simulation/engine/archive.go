package engine

import (
	"archive/tar"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
)

// Containers have no root file system. Instead, every file exists unless its name starts with "missing", and is empty
// except for /etc/passwd and /etc/group. That is enough for the checks of a container's command and user.

func fileExists(file string) bool { return !strings.HasPrefix(path.Base(file), "missing") }

// accounts returns the names of the users and groups of every container.
func accounts() []string { return []string{"root", "app", "www-data", "postgres", "nobody"} }

func userExists(user string) bool {
	_, err := strconv.Atoi(user)
	return user == "" || err == nil || slices.Contains(accounts(), user)
}

func fileContent(file string) string {
	var text strings.Builder
	for id, name := range accounts() {
		switch file {
		case "/etc/passwd":
			fmt.Fprintf(&text, "%s:x:%d:%[2]d::/:/bin/sh\n", name, id)
		case "/etc/group":
			fmt.Fprintf(&text, "%s:x:%d:\n", name, id)
		}
	}
	return text.String()
}

// readArchive serves HEAD and GET requests for a file in a container.
func (e *Engine) readArchive(r *call, c *instance) (any, error) {
	file := path.Join("/", r.query("path"))
	for _, m := range c.mounts {
		if strings.HasPrefix(file+"/", m.Target+"/") {
			return nil, e.unsupported("reading %s from a mount of a container", file)
		}
	}
	if !fileExists(file) {
		return nil, notFound("Could not find the file %s in container %s", file, r.PathValue("id"))
	}
	content := fileContent(file)
	header := &tar.Header{Name: path.Base(file), Size: int64(len(content)), Mode: 0o755, ModTime: c.created}
	stat, err := json.Marshal(container.PathStat{Name: header.Name, Size: header.Size, Mode: 0o755, Mtime: header.ModTime})
	if err != nil {
		return nil, err
	}
	return stream(func(w http.ResponseWriter) {
		w.Header().Set("X-Docker-Container-Path-Stat", base64.StdEncoding.EncodeToString(stat))
		w.Header().Set("Content-Type", "application/x-tar")
		// Errors mean that the client has left.
		archive := tar.NewWriter(w)
		_ = archive.WriteHeader(header)
		_, _ = io.WriteString(archive, content)
		_ = archive.Close()
	}), nil
}
