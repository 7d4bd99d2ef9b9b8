package httpapi

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/migration"
	"github.com/shoal-cluster/shoal/service/stacks/contentapi"
)

// onlyManager is the contentapi.Peers of a cluster with one manager.
type onlyManager struct{ contentapi.Peers }

func (onlyManager) Voters() []string { return nil }

// countingContent counts the blobs that the leader receives.
type countingContent struct {
	*contentapi.Replica
	uploads atomic.Int32
}

func (c *countingContent) Put(stack string, blob api.Blob, data io.Reader) error {
	c.uploads.Add(1)
	return c.Replica.Put(stack, blob, data)
}

func (n *fakeNode) addContentStore(t testing.TB) *countingContent {
	c := &countingContent{Replica: contentapi.New(contentapi.Config{
		NodeID: n.Status().NodeID,
		State:  n.store,
		Blobs:  contentapi.NewStore(t.TempDir(), seal.NewKey(seal.Owner{})),
		Peers:  onlyManager{},
		Log:    zap.NewNop(),
	})}
	n.control.Content = c
	return c
}

// writeLarge adds a file of three parts.
func (p *filesProject) writeLarge() {
	data := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	p.write("conf/large", string(data))
}

func TestDeploymentUploadsOnlyChangedParts(t *testing.T) {
	p, ctx := newFilesProject(t), t.Context()
	blobs := p.node.addContentStore(t)
	p.writeLarge()
	plan := p.plan()
	if n := blobs.uploads.Load(); n > 0 {
		t.Errorf("the plan has uploaded %d parts", n)
	}
	p.must(p.deployer.Deploy(ctx, p.load("site"), ifIndexOf(plan, p.options)))
	first, _ := p.mounted("site_web")
	if f, _ := p.node.store.View().Secrets.Get(first); f.Content == nil || len(f.Pieces) > 0 || blobs.uploads.Load() != 3 {
		t.Fatalf("after %d uploads, the secret is %+v", blobs.uploads.Load(), f)
	}
	if plan := p.plan(); !plan.Empty() {
		t.Errorf("the plan for the same files is %+v", plan.Changes)
	}

	p.write("conf/a", "two")
	p.must(p.deployer.Deploy(ctx, p.load("site"), p.options))
	if second, _ := p.mounted("site_web"); second == first || blobs.uploads.Load() != 4 {
		t.Errorf("after a small change, there were %d uploads", blobs.uploads.Load())
	}
	p.must(p.deployer.Rollback(ctx, "site", 1, p.options))
	if back, _ := p.mounted("site_web"); back != first {
		t.Errorf("after the rollback, the service has the files %s, want %s", back, first)
	}
}

// deployWithOtherCompression deploys the project as a client does whose gzip writes other bytes for the same files.
func (p *filesProject) deployWithOtherCompression(blobs *countingContent) {
	stack := p.load("site")
	_, _, err := stack.AttachFiles(compose.Deployed{})
	p.must(err)
	var others []api.Blob
	upload := stack.Uploads[0]
	p.must(upload.Read(upload.Blobs(), func(_ api.Blob, data []byte) error {
		unpacker, err := gzip.NewReader(bytes.NewReader(data))
		p.must(err)
		var other bytes.Buffer
		packer := gzip.NewWriter(&other)
		packer.Comment = "another client"
		_, err = io.Copy(packer, unpacker)
		p.must(errors.Join(err, packer.Close()))
		blob := api.BlobOf(other.Bytes())
		others = append(others, blob)
		return blobs.Put("site", blob, &other)
	}))
	stack.Secrets[0].Data = api.EncodeBlobList(others)
	stack.Uploads = nil
	p.must(p.deployer.Deploy(p.t.Context(), stack, p.options))
}

func TestOtherCompressionOfTheSameFilesChangesNothing(t *testing.T) {
	p, ctx := newFilesProject(t), t.Context()
	blobs := p.node.addContentStore(t)
	p.writeLarge()
	p.deployWithOtherCompression(blobs)
	first, _ := p.mounted("site_web")
	uploads := blobs.uploads.Load()

	if plan := p.plan(); !plan.Empty() {
		t.Errorf("the plan for the same files is %+v", plan.Changes)
	}
	p.must(p.deployer.Deploy(ctx, p.load("site"), p.options))
	if now, _ := p.mounted("site_web"); now != first || blobs.uploads.Load() != uploads {
		t.Errorf("the same files have become %s instead of %s, after %d uploads", now, first, blobs.uploads.Load()-uploads)
	}

	p.write("conf/z", "a change in the last part")
	p.must(p.deployer.Deploy(ctx, p.load("site"), p.options))
	if now, _ := p.mounted("site_web"); now == first {
		t.Error("the changed files were not deployed")
	}
}

func TestLostFilesOfAnotherClientAreReplaced(t *testing.T) {
	p := newFilesProject(t)
	p.deployWithOtherCompression(p.node.addContentStore(t))
	first, _ := p.mounted("site_web")

	p.node.addContentStore(t) // The new store is empty.
	p.must(p.deployer.Deploy(t.Context(), p.load("site"), p.options))
	if now, _ := p.mounted("site_web"); now == first {
		t.Error("the service still has the lost files")
	}
}

// deployInlineParts deploys the project with one secret for each part of ./conf, whose data is stored in the Raft state.
func (p *filesProject) deployInlineParts(parts int) {
	box := &swarm.ContainerSpec{}
	for i := range parts {
		target := &swarm.SecretReferenceFileTarget{Name: api.ProjectMount{Source: "./conf"}.PartTarget(i)}
		box.Secrets = append(box.Secrets, &swarm.SecretReference{File: target})
	}
	stack := p.load("site")
	_, _, err := stack.AttachFiles(compose.Deployed{Services: []swarm.ServiceSpec{{TaskTemplate: swarm.TaskSpec{ContainerSpec: box}}}})
	p.must(err)
	upload := stack.Uploads[0]
	p.must(upload.Read(upload.Blobs(), func(blob api.Blob, data []byte) error {
		stack.Secrets[slices.Index(upload.Blobs(), blob)].Data = data
		return nil
	}))
	stack.Uploads = nil
	p.must(p.deployer.Deploy(p.t.Context(), stack, p.options))
	for _, part := range stack.Secrets {
		stored, _ := p.node.store.View().Secrets.One(store.ByName, part.Name)
		inline := api.Clone(stored)
		chunks, pieces := api.SplitChunks(inline.ID, part.Data)
		inline.Content, inline.Pieces = nil, pieces
		for _, chunk := range chunks {
			p.must(p.node.store.Update(p.t.Context(), func(tx *store.Tx) error { return tx.Put(chunk) }))
		}
		p.must(p.node.store.Update(p.t.Context(), func(tx *store.Tx) error { return tx.Put(inline) }))
	}
}

func TestProjectWithASecretForEachPartStaysUnchanged(t *testing.T) {
	p, ctx := newFilesProject(t), t.Context()
	p.writeLarge()
	p.deployInlineParts(3)
	before, _ := p.node.store.View().Services.One(store.ByName, "site_web")
	if n := len(before.Spec.TaskTemplate.ContainerSpec.Secrets); n != 3 {
		t.Fatalf("the service has %d secrets", n)
	}
	p.node.addContentStore(t)
	if plan := p.plan(); !plan.Empty() {
		t.Errorf("before the move to the content store, the plan is %+v", plan.Changes)
	}

	p.must(p.node.store.Update(ctx, func(tx *store.Tx) error { return tx.Delete(api.KindDataVersion, api.DataVersionID) }))
	p.must(migration.Complete(ctx, p.node.control))
	isInline := func(f *api.File) bool { return f.Spec.Labels[api.ProjectPathLabel] != "" && f.Content == nil }
	if slices.ContainsFunc(slices.Collect(p.node.store.View().Secrets.All()), isInline) {
		t.Fatal("the files were not moved to the content store")
	}
	p.must(p.deployer.Deploy(ctx, p.load("site"), p.options))
	if after, _ := p.node.store.View().Services.One(store.ByName, "site_web"); after.Revision != before.Revision {
		t.Error("the same files have made a new revision")
	}
}

func TestUploadIsCheckedBeforeItIsStored(t *testing.T) {
	p, ctx := newFilesProject(t), t.Context()
	blob := api.BlobOf([]byte("data"))
	upload := func(stack, digest string, size int, body string) error {
		_, err := p.deployer.Cluster.UploadContent(ctx, stack, endpoint.UploadParams{Digest: digest, Size: strconv.Itoa(size)}, strings.NewReader(body))
		return err
	}
	if err := upload("other", blob.Digest, 4, "data"); !errdefs.IsPermissionDenied(err) {
		t.Errorf("another stack: %v", err)
	}
	if _, err := p.deployer.Cluster.KeepContent(ctx, "other", []api.Blob{blob}); !errdefs.IsPermissionDenied(err) {
		t.Errorf("a question about another stack: %v", err)
	}
	if _, err := p.deployer.Cluster.MatchContent(ctx, "other", endpoint.ContentComparison{}); !errdefs.IsPermissionDenied(err) {
		t.Errorf("a comparison with another stack: %v", err)
	}
	for name, err := range map[string]error{
		"other data":     upload("site", blob.Digest, 4, "DATA"),
		"too little":     upload("site", blob.Digest, 4, "da"),
		"too large":      upload("site", blob.Digest, api.MaxProjectPart+1, "data"),
		"negative":       upload("site", blob.Digest, -1, "data"),
		"invalid digest": upload("site", "sha256:../x", 4, "data"),
	} {
		if !errdefs.IsInvalidArgument(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if missing, err := p.deployer.Cluster.KeepContent(ctx, "site", []api.Blob{blob}); err != nil || len(missing) != 1 {
		t.Errorf("missing %v: %v", missing, err)
	}
}
