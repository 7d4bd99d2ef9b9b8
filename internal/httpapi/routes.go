package httpapi

import (
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc/routes"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/service/secrets"
)

// dockerRoutes returns the endpoints of Docker's API, and the routes for all remaining paths.
func (s *server) dockerRoutes() routeTable {
	on := routes.On[endpoint.Rights, placement, handler]
	may := endpoint.May
	var (
		anyNode           = placement{runsOn: endpoint.AnyNode}
		leader            = placement{runsOn: endpoint.Leader}
		anyNodeOrStale    = placement{runsOn: endpoint.AnyNode, allowsStale: true}
		anyManagerOrStale = placement{runsOn: endpoint.AnyManager, allowsStale: true}
		leaderOrStale     = placement{runsOn: endpoint.Leader, allowsStale: true}
	)
	return routeTable{
		on("GET", "/_ping", endpoint.Rights{Rule: endpoint.Connected}, anyNode, s.ping),
		on("HEAD", "/_ping", endpoint.Rights{Rule: endpoint.Connected}, anyNode, s.ping),
		on("GET", "/version", may(access.Read, access.Cluster), anyNode, s.getVersion),
		on("GET", "/info", may(access.Read, access.Cluster), anyNode, s.getInfo),
		on("GET", "/events", may(access.Read, access.Cluster), anyNode, s.getEvents),
		on("GET", "/distribution/{name...}", may(access.Read, access.Cluster), anyNode, s.distribution),

		on("POST", "/swarm/init", may(access.Update, access.Cluster), anyNode, s.swarmInit),
		on("POST", "/swarm/join", may(access.Update, access.Cluster), anyNode, s.swarmJoin),
		on("POST", "/swarm/leave", may(access.Update, access.Cluster), anyNode, s.swarmLeave),
		on("POST", "/swarm/unlock", may(access.Update, access.Cluster), anyNode, s.swarmUnlock),
		on("GET", "/swarm", may(access.Read, access.Cluster), leaderOrStale, s.swarmInspect),
		on("POST", "/swarm/update", may(access.Update, access.Cluster), leader, s.swarmUpdate),
		on("GET", "/swarm/unlockkey", may(access.Update, access.Cluster), leader, s.swarmUnlockKey),
		bind(activateUnlockKey, handleActivateUnlockKey),

		on("GET", "/nodes", may(access.Read, access.Nodes), leaderOrStale, s.nodeList),
		on("GET", "/nodes/{id}", may(access.Read, access.Nodes), leaderOrStale, find(clusterapi.Node)),
		on("POST", "/nodes/{id}/update", may(access.Update, access.Nodes), leader, s.nodeUpdate),
		on("DELETE", "/nodes/{id}", may(access.Remove, access.Nodes), leader, s.nodeRemove),

		on("GET", "/services", may(access.Read, access.Services), leaderOrStale, s.serviceList),
		on("POST", "/services/create", may(access.Create, access.Services), leader, s.serviceCreate),
		on("GET", "/services/{id}", may(access.Read, access.Services), leaderOrStale, s.serviceInspect),
		on("POST", "/services/{id}/update", may(access.Update, access.Services), leader, s.serviceUpdate),
		on("DELETE", "/services/{id}", may(access.Remove, access.Services), leader, s.serviceRemove),
		on("GET", "/services/{id}/logs", may(access.Read, access.Services), anyManagerOrStale, s.serviceLogs),

		on("GET", "/tasks", may(access.Read, access.Services), leaderOrStale, s.taskList),
		on("GET", "/tasks/{id}", may(access.Read, access.Services), leaderOrStale, s.taskInspect),
		on("GET", "/tasks/{id}/logs", may(access.Read, access.Services), anyManagerOrStale, s.taskLogs),

		on("GET", "/secrets", may(access.Read, access.Secrets), leaderOrStale, fileList(secrets.Secrets)),
		on("POST", "/secrets/create", may(access.Create, access.Secrets), leader, fileCreate(secrets.CreateSecret)),
		on("GET", "/secrets/{id}", may(access.Read, access.Secrets), leaderOrStale, find(secrets.GetSecret)),
		on("POST", "/secrets/{id}/update", may(access.Update, access.Secrets), leader, s.fileUpdate(api.KindSecret)),
		on("DELETE", "/secrets/{id}", may(access.Remove, access.Secrets), leader, s.fileRemove(api.KindSecret)),

		on("GET", "/configs", may(access.Read, access.Configs), leaderOrStale, fileList(secrets.Configs)),
		on("POST", "/configs/create", may(access.Create, access.Configs), leader, fileCreate(secrets.CreateConfig)),
		on("GET", "/configs/{id}", may(access.Read, access.Configs), leaderOrStale, find(secrets.GetConfig)),
		on("POST", "/configs/{id}/update", may(access.Update, access.Configs), leader, s.fileUpdate(api.KindConfig)),
		on("DELETE", "/configs/{id}", may(access.Remove, access.Configs), leader, s.fileRemove(api.KindConfig)),

		on("", "/shoal/ui/{rest...}", endpoint.Rights{Rule: endpoint.Authenticated}, anyNode, s.serveConsole),

		// These paths must never be forwarded to the Docker engine, because the engine would create a swarm
		// of its own.
		on("", "/swarm/{rest...}", may(access.Update, access.Cluster), anyNode, pageNotFound),
		on("", "/nodes/{rest...}", may(access.Read, access.Nodes), anyNode, pageNotFound),
		on("", "/services/{rest...}", may(access.Read, access.Services), anyNode, pageNotFound),
		on("", "/tasks/{rest...}", may(access.Read, access.Services), anyNode, pageNotFound),
		on("", "/secrets/{rest...}", may(access.Read, access.Secrets), anyNode, pageNotFound),
		on("", "/configs/{rest...}", may(access.Read, access.Configs), anyNode, pageNotFound),

		// An earlier client that asks for an endpoint which is gone learns that it is too old, and not that the daemon is.
		on("", unknownEndpoints, may(access.Read, access.Cluster), placement{runsOn: endpoint.AnyNode, oldestClient: api.Version07}, pageNotFound),

		on("GET", "/networks", may(access.Read, access.Networks), anyNodeOrStale, s.networkList),
		on("GET", "/networks/{id}", may(access.Read, access.Networks), anyNodeOrStale, s.networkInspect),
		on("POST", "/networks/create", may(access.Create, access.Networks), anyNode, s.networkCreate),
		on("POST", "/volumes/create", may(access.Create, access.Engine), anyNode, s.volumeCreate),
		on("PUT", "/volumes/{name}", may(access.Create, access.Engine), anyNode, s.refuse("cluster volumes are")),
		on("POST", "/networks/prune", may(access.Update, access.Engine), anyNode, s.networkPrune),
		on("DELETE", "/networks/{id}", may(access.Remove, access.Networks), anyNode, s.networkRemove),
		on("POST", "/networks/{id}/connect", may(access.Update, access.Engine), anyNode, s.networkConnect),
		on("POST", "/networks/{id}/disconnect", may(access.Update, access.Engine), anyNode, s.networkDisconnect),
		on("GET", "/containers/json", may(access.Read, access.Engine), anyNode, s.containerList),
		on("GET", "/containers/{id}/json", may(access.Read, access.Engine), anyNode, s.passWithNetworks),
		on("GET", "/system/df", may(access.Read, access.Engine), anyNode, s.passWithNetworks),
		on("POST", "/containers/create", may(access.Create, access.Engine), anyNode, s.containerCreate),
		on("", "/{rest...}", endpoint.Rights{Rule: endpoint.Engine}, anyNode, s.passToEngine),
	}
}
