package httpapi

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func (u projectUser) storedService(name string) *api.Service {
	u.Helper()
	s, ok := u.store.View().Services.One(store.ByName, name)
	if !ok {
		u.Fatalf("service %s does not exist", name)
	}
	return s
}

// The reader is created first, and must not start with a separate volume on each node.
func TestReaderGetsTheHomeThatItsProjectDeclares(t *testing.T) {
	const file = `
services:
  a: {image: "app:1", volumes: ["data:/data:ro"], deploy: {replicas: 2}}
  z: {image: "app:1", volumes: ["data:/data"], deploy: {placement: {constraints: [node.role==manager]}}}
volumes: {data: {}}
`
	for _, command := range []string{
		"up --pull never --detach",
		"up --pull never --detach a",
		"stack deploy --resolve-image never --detach -c compose.yaml shop",
	} {
		t.Run(command, func(t *testing.T) {
			u := newProjectUser(t, map[string]string{"shop/compose.yaml": file})
			u.run("shop", command, 0, "!separate volume")
			reader := u.storedService("shop_a")
			if !slices.Equal(reader.Homes, []string{"shop_data"}) || !slices.Equal(reader.DataGroup().Constraints, []string{"node.role==manager"}) {
				t.Errorf("the reader has the homes %q and the group %+v", reader.Homes, reader.DataGroup())
			}
		})
	}
}
