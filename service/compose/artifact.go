package compose

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Artifact is a stack as "docker compose publish" stores it in a registry.
type Artifact struct {
	// Name is the artifact's registry reference, which is used in messages.
	Name   string
	Layers []Layer
}

// Layer is a file of an artifact.
type Layer struct {
	Kind LayerKind
	Name string
	Data []byte
}

// LayerKind is the purpose of a file in an artifact.
type LayerKind int

// The kinds of layers.
const (
	StackFile    LayerKind = iota // Later stack files override earlier stack files.
	ExtendedFile                  // An extended file defines services that other services extend.
	EnvFile
)

// MaxLayer is the maximum size of a file in an artifact.
const MaxLayer = maxFile

// StackName returns the stack name that the artifact's Compose files define, or "" if they define none.
func (a *Artifact) StackName(env map[string]string) (name string, err error) {
	sources, err := a.sources()
	if err != nil {
		return "", err
	}
	for _, s := range sources {
		for _, doc := range s.docs {
			if n := child(doc, "name"); hasYAMLValue(n) {
				name = n.Value
			}
		}
	}
	return silentSubstitution(func() map[string]string { return env }).replace(name)
}

// sources returns the artifact's stack files, rewritten so that they do not refer to any file outside the artifact.
func (a *Artifact) sources() (all []*source, err error) {
	c := confiner{artifact: a, extended: map[string][]*yaml.Node{}}
	for _, layer := range a.Layers {
		if layer.Kind != StackFile {
			continue
		}
		if c.source, err = parseYAML(a.Name+"/"+layer.Name, layer.Data); err != nil {
			return nil, err
		}
		if len(c.source.docs) == 0 {
			continue
		}
		if err := c.file(); err != nil {
			return nil, err
		}
		all = append(all, c.source)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no Compose file", a.Name)
	}
	return all, nil
}

// packedDir is a directory name that marks a path as referring to a file inside an artifact. The compose-go
// library prepends a directory to the path, which disk.read ignores.
const packedDir = "(artifact)"

// unpacked decodes a path that refers to a file inside an artifact. It returns the artifact's name and the
// file's name, separated by a space. Any other path is returned unchanged.
func unpacked(path string) string {
	name, err := url.QueryUnescape(filepath.Base(path))
	if err != nil || filepath.Base(filepath.Dir(path)) != packedDir {
		return path
	}
	return name
}

func readPacked(artifacts map[string]*Artifact, name string) (data []byte, err error) {
	artifact, file, _ := strings.Cut(name, " ")
	err = notPacked{}
	for _, a := range artifacts {
		if a.Name == artifact {
			data, err = a.file(file)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s: %w; override the field in your own Compose file, and pass that file with -c", file, err)
	}
	return data, err
}

func (a *Artifact) file(name string) ([]byte, error) {
	for _, layer := range a.Layers {
		if layer.Kind != StackFile && layer.Name == name {
			return layer.Data, nil
		}
	}
	return nil, notPacked{}
}

type notPacked struct{}

func (notPacked) Error() string {
	return "the artifact has no such file, and is not allowed to read local files"
}

func (notPacked) Unwrap() error { return fs.ErrNotExist }
