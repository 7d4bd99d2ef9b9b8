package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/images"
)

// An image from the other kind of image store has a local ID that differs from its ID in the cluster. This file translates
// between the two, so that the leader and other nodes see only the cluster's ID.

// RecordConversion implements images.Engine.
func (im *Images) RecordConversion(ctx context.Context, localID string, conversion images.Conversion) error {
	return im.conn.do(ctx, func(c *client.Client) error {
		_, err := c.ImageInspect(ctx, localID)
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}
		conversion.Name = familiar(conversion.Name)
		if err := im.received.addConversion(localID, conversion, err == nil); err != nil {
			return fmt.Errorf("record the image's ID: %w", err)
		}
		return nil
	})
}

func (r *received) addConversion(localID string, conversion images.Conversion, exists bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.load()
	native := exists && (r.images[localID].Native || len(r.images[localID].Conversions) == 0)
	for id, a := range r.images {
		a.Conversions = slices.DeleteFunc(slices.Clone(a.Conversions), func(c images.Conversion) bool { return c.ID == conversion.ID })
		r.images[id] = a
	}
	a := r.images[localID]
	a.Conversions = append(a.Conversions, conversion)
	a.Native = native
	r.images[localID] = a
	return r.save()
}

// conversionOf returns the record of a cluster's image ID. Without one, localID is the same ID.
func (r *received) conversionOf(id string) (localID string, conversion images.Conversion) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.load()
	for localID, a := range r.images {
		for _, c := range a.Conversions {
			if c.ID == id {
				return localID, c
			}
		}
	}
	return id, images.Conversion{}
}

// ResolveImage implements images.Engine.
func (im *Images) ResolveImage(ctx context.Context, id string) (localID string, manifests []string) {
	localID, conversion := im.received.conversionOf(id)
	if localID == id {
		return id, nil
	}
	// The engine may have got the original since. Other errors show in the caller's next request.
	err := im.conn.do(ctx, func(c *client.Client) error {
		_, err := c.ImageInspect(ctx, id)
		return err
	})
	if err == nil {
		return id, nil
	}
	return localID, conversion.Manifests
}

// localImageRef returns the reference by which the engine finds an image. It changes only the IDs of converted images.
func (im *Images) localImageRef(ctx context.Context, ref string) string {
	local, _ := im.ResolveImage(ctx, ref)
	return local
}

// clusterID returns the cluster's ID of the local image that has the given name. One local image can stand for several
// IDs, because builds that differ only in their attestations have the same config. asked are the IDs that the caller knows.
func (r *received) clusterID(localID, name string, asked []string) string {
	a := r.get(localID)
	if len(a.Conversions) == 0 {
		return localID
	}
	id, all := a.Conversions[0].ID, []string{localID}
	if a.Native {
		id = localID
	}
	for _, c := range a.Conversions {
		all = append(all, c.ID)
		if c.Name == familiar(name) {
			id = c.ID
		}
	}
	// The name of a build stands for the one ID in its receipt. For other names, an equal image is not a new build.
	if api.IsBuilt(name) || slices.Contains(asked, id) {
		return id
	}
	if i := slices.IndexFunc(all, func(id string) bool { return slices.Contains(asked, id) }); i >= 0 {
		return all[i]
	}
	return id
}

// refuseLocalID returns an error if ref is the local ID of a converted build, or a prefix of that ID. Managers keep users
// from the builds of other stacks, but they recognize only the cluster's IDs.
func (im *Images) refuseLocalID(ctx context.Context, ref string) error {
	digits := strings.TrimPrefix(ref, "sha256:")
	if digits == "" || strings.Trim(digits, "0123456789abcdef") != "" {
		return nil
	}
	var id string
	err := im.conn.do(ctx, func(c *client.Client) error {
		in, err := c.ImageInspect(ctx, ref)
		id = in.ID
		return err
	})
	if err != nil && !errdefs.IsNotFound(err) {
		return err
	}
	isBuild := func(c images.Conversion) bool { return api.IsBuilt(c.Name) && !api.IsSpareCopy(c.Name) }
	if strings.HasPrefix(id, "sha256:"+digits) && slices.ContainsFunc(im.received.get(id).Conversions, isBuild) {
		return refuse("image %s is an ID that only this node uses: use the image's name", ref)
	}
	return nil
}
