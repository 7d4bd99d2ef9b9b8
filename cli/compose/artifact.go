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
	// Name is its reference, for messages.
	Name   string
	Layers []Layer
}

// Layer is a file of an artifact.
type Layer struct {
	Kind LayerKind
	Name string
	Data []byte
}

// LayerKind says what a file of an artifact is for.
type LayerKind int

// The kinds of layers.
const (
	StackFile    LayerKind = iota // later ones override earlier ones
	ExtendedFile                  // has services that others extend
	EnvFile
)

// MaxLayer is the size that a file of an artifact may have.
const MaxLayer = maxFile

// StackName returns the name that the artifact gives its stack, or "".
func (a *Artifact) StackName(env map[string]string) (name string, err error) {
	sources, err := a.sources()
	if err != nil {
		return "", err
	}
	for _, s := range sources {
		for _, doc := range s.docs {
			if n := child(doc, "name"); filled(n) {
				name = n.Value
			}
		}
	}
	return quietly(func() map[string]string { return env }).replace(name)
}

// sources returns the stack files, rewritten so that they name no file outside of the artifact.
func (a *Artifact) sources() (all []*source, err error) {
	c := confiner{artifact: a, extended: map[string][]*yaml.Node{}}
	for _, layer := range a.Layers {
		if layer.Kind != StackFile {
			continue
		}
		if c.source, err = parse(a.Name+"/"+layer.Name, layer.Data); err != nil {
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

// packedDir marks a path as one in an artifact. The library puts a directory before it; disk.read ignores that.
const packedDir = "(artifact)"

// unpacked returns the artifact and the file that a path stands for, with a blank between them, or else the path.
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
		err = fmt.Errorf("%s: %w; replace the field in a file of your own, with -c", file, err)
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
	return "the artifact has no such file, and may not read those of this machine"
}

func (notPacked) Unwrap() error { return fs.ErrNotExist }
