package api

import (
	"path"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// File is a secret or a config, that is, data that is mounted into containers as a file. A File's data never
// changes. New data creates another File with the same name, which is the next version.
type File struct {
	Meta
	Of   Kind             // KindSecret or KindConfig
	Spec swarm.ConfigSpec // Spec does not contain the data, which is stored in the chunks listed in Pieces.
	// Number is the version number among the secrets or configs with this name, starting at 1.
	Number uint64
	// Retired is true for an old version: a newer version has replaced it, or the secret or config was
	// removed. An old version is kept as long as a service revision refers to it, because the service may be
	// rolled back.
	Retired bool `json:",omitempty"`
	Size    int
	Pieces  []string // IDs of the Chunks, in order
	// Content is set instead of Pieces for project files.
	Content *Content `json:",omitempty"`
}

// Chunk is a part of the data of a secret, config or release. The data is split because each stored object must fit
// into one raft entry, and a secret or config may be larger. Chunks are stored separately from their File, so
// that displaying a File cannot reveal the data by mistake.
type Chunk struct {
	Meta
	FileID string // the ID of the File, StoredRelease or StoredDeployment
	Data   secret.Bytes
}

// ChunkSize is the maximum size of a chunk's data. An encoded chunk of this size takes half of a raft entry.
const ChunkSize = 192 << 10

// Split divides the data of a secret or config into chunks, records the chunks' IDs in f, and returns the chunks.
func (f *File) Split(data []byte) []*Chunk {
	var chunks []*Chunk
	chunks, f.Pieces = SplitChunks(f.ID, data)
	f.Size = len(data)
	return chunks
}

// Join reassembles a file's data. It returns false if a chunk is missing.
func (f *File) Join(piece func(id string) (*Chunk, bool)) ([]byte, bool) {
	return JoinChunks(f.Pieces, f.Size, piece)
}

// SplitChunks divides the data of an object into chunks, and returns the chunks and their IDs.
func SplitChunks(ownerID string, data []byte) (chunks []*Chunk, ids []string) {
	for part := range slices.Chunk(data, ChunkSize) {
		chunk := &Chunk{Meta: Meta{ID: NewID()}, FileID: ownerID, Data: secret.NewBytes(part)}
		chunks = append(chunks, chunk)
		ids = append(ids, chunk.ID)
	}
	return chunks, ids
}

// JoinChunks reassembles data of the given size. It returns false if a chunk is missing.
func JoinChunks(ids []string, size int, chunk func(id string) (*Chunk, bool)) ([]byte, bool) {
	data := make([]byte, 0, size)
	for _, id := range ids {
		c, ok := chunk(id)
		if !ok {
			return nil, false
		}
		data = append(data, c.Data.Reveal()...)
	}
	return data, len(data) == size
}

// FileIDs returns the IDs of the secrets and configs that a container's spec uses.
func FileIDs(c *swarm.ContainerSpec) (secrets, configs []string) {
	if c == nil {
		return nil, nil
	}
	for _, r := range c.Secrets {
		if r != nil {
			secrets = append(secrets, r.SecretID)
		}
	}
	for _, r := range c.Configs {
		if r != nil {
			configs = append(configs, r.ConfigID)
		}
	}
	return secrets, configs
}

// Kind implements Object.
func (f *File) Kind() Kind { return f.Of }

// Kind implements Object.
func (*Chunk) Kind() Kind { return KindChunk }

// SecretPath returns the path of a secret in a container, from the target of its
// reference.
func SecretPath(target string) string {
	if path.IsAbs(target) {
		return path.Clean(target)
	}
	return path.Join("/run/secrets", target)
}

// ConfigPath returns the path of a config in a container, from the target of its
// reference.
func ConfigPath(target string) string { return path.Join("/", target) }
