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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

const maxSubject = 200

// Fetch resolves a git ref to a commit, and writes the commit's files if the commit is new. It fetches only
// that commit and caches nothing, so a rewritten history needs no special handling. If the commit exceeds a
// limit or is malformed, Fetch returns no error but sets Refused in the result. Submodules and Git LFS files
// that cannot be fetched are no error either: the caller must check Unfetched.
func Fetch(ctx context.Context, f api.GitFetch) (api.GitCommit, error) {
	found, err := fetchCommit(ctx, f)
	if f.ForBuild {
		err = withAdviceForBuild(err)
	}
	return found, err
}

func fetchCommit(ctx context.Context, f api.GitFetch) (api.GitCommit, error) {
	s, err := connect(ctx, f)
	if err != nil {
		return api.GitCommit{}, err
	}
	defer s.Close()
	want, hash, err := resolve(s.refs, f.Ref)
	found := api.GitCommit{Hash: hash.String(), HostKey: s.hostKey, Branches: matchingBranches(s.refs, strings.Fields(f.Branches), f.Ref)}
	if err != nil || f.Dir == "" || found.Hash == f.Have {
		return found, err
	}
	objects, err := newStore(filepath.Dir(f.Dir))
	if err != nil {
		return found, err
	}
	defer objects.Close()
	if err := s.download(ctx, objects, true, want); err != nil {
		return refuseOrFail(found, fmt.Errorf("fetch commit %s: %w", api.ShortCommit(found.Hash), err))
	}
	found.Subject, err = checkOut(objects, hash, f.Dir)
	if err == nil {
		found.Author = readAuthor(objects, hash)
		found.Unfetched, err = fetchLinked(ctx, f, s, objects, hash)
	}
	if err != nil {
		return refuseOrFail(found, fmt.Errorf("commit %s: %w", api.ShortCommit(found.Hash), err))
	}
	return found, nil
}

// refuseOrFail distinguishes a permanent defect of a commit, which it reports in Refused, from an error that
// may not recur on the next attempt.
func refuseOrFail(found api.GitCommit, err error) (api.GitCommit, error) {
	var defect commitError
	if !errors.As(err, &defect) {
		return found, err
	}
	found.Refused = defect.Error()
	return found, nil
}

// resolve returns the object that a git ref points to, and the corresponding commit. The two differ for an
// annotated tag. Like git clone, resolve prefers a branch over a tag with the same name.
func resolve(refs *packp.AdvRefs, ref string) (named, commit plumbing.Hash, err error) {
	if ref == "" || ref == "HEAD" {
		if refs.Head == nil {
			return named, commit, refError("the repository has no default branch", "specify a branch")
		}
		return *refs.Head, *refs.Head, nil
	}
	// Check for a commit hash first, so that a branch named like the hash cannot redirect a stack that is
	// pinned to that commit.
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
	cause := "the repository has no branch or tag " + ref
	hint := "to use a commit, give all 40 digits of its hash"
	if similar := nearest.Word(ref, names); similar != "" {
		hint = "did you mean " + similar + "?"
	} else if strings.Trim(ref, "0123456789abcdef") != "" {
		return named, commit, refError(cause, "push the branch or tag, or specify another one")
	}
	return named, commit, fmt.Errorf("%s: %s", cause, hint)
}

// download fetches commits into a store. If shallow is set, it leaves out their history, provided that the server can do that.
func (s *session) download(ctx context.Context, into *store, shallow bool, wants ...plumbing.Hash) error {
	r := packp.NewUploadPackRequestFromCapabilities(s.refs.Capabilities)
	r.Wants = wants
	for _, c := range []capability.Capability{capability.Shallow, capability.NoProgress} {
		if s.refs.Capabilities.Supports(c) {
			if err := r.Capabilities.Set(c); err != nil {
				return err
			}
		}
	}
	if shallow && r.Capabilities.Supports(capability.Shallow) {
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
