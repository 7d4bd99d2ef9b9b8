// Package api defines the objects that managers replicate and the state that they send to nodes. Docker's own
// swarm types are embedded unchanged in these objects, so that no data from Docker clients is lost.
//
// Stored objects are immutable and shared between readers. To change an object, Clone it and replace its
// slices, maps and pointers. Never modify their contents, because the shallow copy shares them with the
// original.
package api

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Kind is the type of a stored object, such as a node or a service. The cluster's store has one table for each type.
type Kind string

// The kinds of objects that managers replicate.
const (
	KindCluster             Kind = "cluster"
	KindNode                Kind = "node"
	KindService             Kind = "service"
	KindRevision            Kind = "revision"
	KindTask                Kind = "task"
	KindNetwork             Kind = "network"
	KindContainerAttachment Kind = "guest"
	KindSecret              Kind = "secret"
	KindConfig              Kind = "config"
	KindChunk               Kind = "piece"
	KindRegistry            Kind = "registry"
	KindVolume              Kind = "volume"

	KindToken    Kind = "token"
	KindRole     Kind = "role"
	KindQuota    Kind = "quota"
	KindPolicy   Kind = "policy"
	KindVerdict  Kind = "verdict"
	KindAudit    Kind = "audit"
	KindReceiver Kind = "receiver"

	KindStackPreview Kind = "stack-preview"
	KindGitStack     Kind = "git-stack"
	KindHook         Kind = "hook"

	KindAuditBlock    Kind = "audit-block"
	KindAuditDelivery Kind = "audit-delivery"
)

// Meta is part of every stored object. The store sets all its fields except ID.
type Meta struct {
	ID string
	// Version is the raft index of the last change. API clients see it as Version.Index
	// and send it back with an update, which fails if the object has changed since.
	// For services and nodes, a change of the status does not count.
	Version   uint64
	CreatedAt time.Time
	UpdatedAt time.Time
}

// GetMeta returns the embedded Meta; it is part of Object.
func (m *Meta) GetMeta() *Meta { return m }

// Docker returns the metadata as Docker's type.
func (m *Meta) Docker() swarm.Meta {
	return swarm.Meta{Version: swarm.Version{Index: m.Version}, CreatedAt: m.CreatedAt, UpdatedAt: m.UpdatedAt}
}

// Object is anything that the store replicates.
type Object interface {
	Kind() Kind
	GetMeta() *Meta
}

// Clone returns a shallow copy of an object, to be changed and stored.
func Clone[T any](o *T) *T {
	c := *o
	return &c
}
