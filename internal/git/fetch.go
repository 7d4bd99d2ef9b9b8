package git

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/capability"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp/sideband"

	"shoal/internal/api"
	"shoal/internal/nearest"
)

const maxSubject = 200

// Fetch finds the commit that a ref is at, and writes its files if it is a new one. It gets that commit alone and
// keeps nothing for the next time, so a history that was rewritten is no special case. A commit that exceeds a limit
// or is malformed is not an error, but has Refused set.
func Fetch(ctx context.Context, f api.GitFetch) (api.GitCommit, error) {
	s, err := connect(ctx, f)
	if err != nil {
		return api.GitCommit{}, err
	}
	defer s.Close()
	want, hash, err := resolve(s.refs, f.Ref)
	found := api.GitCommit{Hash: hash.String(), HostKey: s.hostKey}
	if err != nil || f.Dir == "" || found.Hash == f.Have {
		return found, err
	}
	objects, err := newStore(filepath.Dir(f.Dir))
	if err != nil {
		return found, err
	}
	defer objects.Close()
	if err := s.download(ctx, want, objects); err != nil {
		return refuseOrFail(found, fmt.Errorf("fetch commit %s: %w", api.ShortCommit(found.Hash), err))
	}
	found.Subject, err = checkOut(objects, hash, f.Dir)
	if err != nil {
		return refuseOrFail(found, fmt.Errorf("commit %s: %w", api.ShortCommit(found.Hash), err))
	}
	return found, nil
}

// refuseOrFail separates the defects of a commit from errors that may be gone at the next attempt.
func refuseOrFail(found api.GitCommit, err error) (api.GitCommit, error) {
	var defect commitError
	if !errors.As(err, &defect) {
		return found, err
	}
	found.Refused = defect.Error()
	return found, nil
}

// resolve returns the object that a ref names, and its commit: they differ for a tag with a message. Like git
// clone, it prefers a branch to a tag.
func resolve(refs *packp.AdvRefs, ref string) (named, commit plumbing.Hash, err error) {
	if ref == "" || ref == "HEAD" {
		if refs.Head == nil {
			return named, commit, errors.New("the repository has no default branch: name one with --ref")
		}
		return *refs.Head, *refs.Head, nil
	}
	// A branch with the name of a hash must not move a stack that is pinned to that commit.
	if plumbing.IsHash(ref) {
		return plumbing.NewHash(ref), plumbing.NewHash(ref), nil
	}
	for _, name := range []string{"refs/heads/" + ref, "refs/tags/" + ref, ref} {
		if named, ok := refs.References[name]; ok {
			if commit, isTag := refs.Peeled[name]; isTag {
				return named, commit, nil
			}
			return named, named, nil
		}
	}
	var names []string
	for name := range refs.References {
		if name := plumbing.ReferenceName(name); name.IsBranch() || name.IsTag() {
			names = append(names, name.Short())
		}
	}
	hint := "a commit needs all 40 digits"
	if similar := nearest.Word(ref, names); similar != "" {
		hint = "did you mean " + similar + "?"
	} else if strings.Trim(ref, "0123456789abcdef") != "" {
		hint = "push it, or name another with --ref"
	}
	return named, commit, fmt.Errorf("the repository has no branch or tag %s: %s", ref, hint)
}

func (s *session) download(ctx context.Context, want plumbing.Hash, into *store) error {
	r := packp.NewUploadPackRequestFromCapabilities(s.refs.Capabilities)
	r.Wants = []plumbing.Hash{want}
	for _, c := range []capability.Capability{capability.Shallow, capability.NoProgress} {
		if s.refs.Capabilities.Supports(c) {
			if err := r.Capabilities.Set(c); err != nil {
				return err
			}
		}
	}
	if r.Capabilities.Supports(capability.Shallow) {
		r.Depth = packp.DepthCommits(1)
	}
	answer, err := s.UploadPack(ctx, r)
	if err != nil {
		return explain(err, true)
	}
	defer answer.Close()
	var pack io.Reader = answer
	switch {
	case r.Capabilities.Supports(capability.Sideband64k):
		pack = sideband.NewDemuxer(sideband.Sideband64k, pack)
	case r.Capabilities.Supports(capability.Sideband):
		pack = sideband.NewDemuxer(sideband.Sideband, pack)
	}
	limited := &io.LimitedReader{R: pack, N: maxBytes}
	if err = into.unpack(limited); limited.N == 0 {
		return errTooLarge
	}
	return err
}
