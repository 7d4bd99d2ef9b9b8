package probe

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// dataPaths are the paths at which projects mount volumes and data directories.
var dataPaths = []string{"/data", "/cache", "/store"}

// readPaths are the other files and directories that a report includes.
var readPaths = []string{Scratch, "/version", "/built", "/site", "/etc/app.conf", "/etc/app.cfg", "/run/secrets"}

// look returns the variables, files and settings that this process sees.
func look() map[string]string {
	directory, _ := os.Getwd()
	facts := map[string]string{"process user": fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid()), "process directory": directory}
	// Host names that a project does not choose are random.
	if name, _ := os.Hostname(); strings.HasPrefix(name, "host-") {
		facts["process hostname"] = name
	}
	for _, variable := range os.Environ() {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "APP_") {
			facts["env "+name] = value
		}
	}
	for _, root := range append(readPaths, dataPaths...) {
		// The slash follows a root that is a symbolic link to a directory.
		if info, err := os.Stat(root); err == nil && info.IsDir() {
			root += "/"
		}
		_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return nil
			}
			content, err := os.ReadFile(path)
			if err != nil {
				content = []byte(err.Error())
			}
			facts["file "+path] = string(content)
			return nil
		})
	}
	return facts
}

// write replaces the content of Scratch, and this service's file in each mounted data path. It ignores errors,
// because a write that is refused shows in the next report.
func write(text string) {
	_, service := identity()
	old, _ := filepath.Glob(Scratch + "/*")
	for _, path := range old {
		_ = os.Remove(path)
	}
	_ = os.WriteFile(filepath.Join(Scratch, service), []byte(text), 0o666)
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	for _, path := range dataPaths {
		if strings.Contains(string(mounts), " "+path+" ") {
			_ = os.WriteFile(filepath.Join(path, service), []byte(text), 0o666)
		}
	}
}
