package acme

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"

	"github.com/caddyserver/certmagic"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Prefix starts the name of every secret that this package stores. The names of users' secrets cannot contain
// a slash, so they never collide with these names, and lists of secrets can omit these internal secrets.
const Prefix = "acme/"

// storage implements certmagic.Storage by storing each value as a cluster secret. Every release can replicate
// secrets, and secrets are encrypted on the managers' disks like all other state.
type storage struct {
	store *store.Store

	mu    sync.Mutex
	locks map[string]chan struct{} // closed when the lock is released
}

var _ certmagic.Storage = (*storage)(nil)

func (s *storage) file(v *store.View, key string) (*api.File, error) {
	f, ok := v.Secrets.One(store.ByName, Prefix+key)
	if !ok {
		return nil, fmt.Errorf("%s: %w", key, fs.ErrNotExist)
	}
	return f, nil
}

// Store implements certmagic.Storage.
func (s *storage) Store(ctx context.Context, key string, value []byte) error {
	return s.store.Update(ctx, func(tx *store.Tx) error { return put(tx, key, value) })
}

func put(tx *store.Tx, key string, value []byte) error {
	name := Prefix + key
	f := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: api.KindSecret}
	f.Spec = swarm.ConfigSpec{Annotations: swarm.Annotations{Name: name, Labels: map[string]string{}}}
	if old, ok := tx.Secrets.One(store.ByName, name); ok {
		f = api.Clone(old)
		if err := deleteChunks(tx, old); err != nil {
			return err
		}
	}
	f.Number++
	for _, p := range f.Split(value) {
		if err := tx.Put(p); err != nil {
			return err
		}
	}
	return tx.Put(f)
}

func deleteChunks(tx *store.Tx, f *api.File) error {
	for _, id := range f.Pieces {
		if err := tx.Delete(api.KindChunk, id); err != nil {
			return err
		}
	}
	return nil
}

// Load implements certmagic.Storage.
func (s *storage) Load(_ context.Context, key string) ([]byte, error) {
	v := s.store.View()
	f, err := s.file(v, key)
	if err != nil {
		return nil, err
	}
	data, ok := f.Join(v.Chunks.Get)
	if !ok {
		return nil, fmt.Errorf("%s is incomplete: %w", key, fs.ErrNotExist)
	}
	return data, nil
}

// Delete implements certmagic.Storage. It also removes all keys below the given key.
func (s *storage) Delete(ctx context.Context, key string) error {
	return s.store.Update(ctx, func(tx *store.Tx) error {
		for _, f := range below(&tx.View, key) {
			if err := deleteChunks(tx, f); err != nil {
				return err
			}
			if err := tx.Delete(api.KindSecret, f.ID); err != nil {
				return err
			}
		}
		return nil
	})
}

// below returns the secret stored under key, and all secrets in the folder with that name.
func below(v *store.View, key string) []*api.File {
	var out []*api.File
	folder := path.Join(Prefix, key)
	for f := range v.Secrets.All() {
		if f.Spec.Name == folder || strings.HasPrefix(f.Spec.Name, folder+"/") {
			out = append(out, f)
		}
	}
	return out
}

// Exists implements certmagic.Storage.
func (s *storage) Exists(_ context.Context, key string) bool {
	return len(below(s.store.View(), key)) > 0
}

// List implements certmagic.Storage.
func (s *storage) List(_ context.Context, folder string, recursive bool) ([]string, error) {
	var out []string
	seen := map[string]bool{}
	for _, f := range below(s.store.View(), folder) {
		key := strings.TrimPrefix(f.Spec.Name, Prefix)
		if rest := strings.TrimPrefix(strings.TrimPrefix(key, folder), "/"); !recursive {
			first, _, _ := strings.Cut(rest, "/")
			key = path.Join(folder, first)
		}
		if !seen[key] {
			seen[key] = true
			out = append(out, key)
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s: %w", folder, fs.ErrNotExist)
	}
	return out, nil
}

// Stat implements certmagic.Storage.
func (s *storage) Stat(_ context.Context, key string) (certmagic.KeyInfo, error) {
	f, err := s.file(s.store.View(), key)
	if err != nil {
		return certmagic.KeyInfo{}, err
	}
	return certmagic.KeyInfo{Key: key, Modified: f.UpdatedAt, Size: int64(f.Size), IsTerminal: true}, nil
}

// Lock implements certmagic.Storage. The locks are local to this process, because only the leader orders
// certificates.
func (s *storage) Lock(ctx context.Context, name string) error {
	for {
		s.mu.Lock()
		held, taken := s.locks[name]
		if !taken {
			s.locks[name] = make(chan struct{})
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		select {
		case <-held:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Unlock implements certmagic.Storage.
func (s *storage) Unlock(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	held, taken := s.locks[name]
	if !taken {
		return fmt.Errorf("lock %s is not held", name)
	}
	delete(s.locks, name)
	close(held)
	return nil
}
