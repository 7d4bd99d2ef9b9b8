package httpapi

import "testing"

func TestMaintenanceOutlastsDown(t *testing.T) {
	const routed = "{image: 'app:1', deploy: {replicas: 0, update_config: {monitor: 1ms}, labels: {shoal.http: "
	u := newProjectUser(t, map[string]string{"shop/compose.yaml": "services: {web: " + routed + "web.test}}}, api: " + routed + "api.test}}}}"})
	u.run("shop", upOffline, 0)
	for _, step := range []struct {
		commands                 []string
		isWebClosed, isAPIClosed bool
	}{
		{[]string{"http maintenance on shop", "down", "down"}, true, true},
		{[]string{"down", "http maintenance off shop"}, false, false},
		{[]string{"http maintenance on shop_web", "down"}, true, false},
		{[]string{"compose down web"}, true, false},
		{[]string{"http maintenance off shop_web", "down"}, false, false},
		{[]string{"http maintenance on shop", "http maintenance on shop_api", "down"}, true, true},
		{[]string{"http maintenance on shop", "http maintenance on shop_web", "down"}, true, true},
		{[]string{"http maintenance on shop", "down", "stack rm shop"}, false, false},
	} {
		for _, command := range append(step.commands, upOffline) {
			u.run("shop", command, 0)
		}
		ofWeb, ofAPI := u.storedService("shop_web").Maintenance, u.storedService("shop_api").Maintenance
		if (ofWeb != nil) != step.isWebClosed || (ofAPI != nil) != step.isAPIClosed {
			t.Fatalf("after %q, web has %v, and api has %v", step.commands, ofWeb, ofAPI)
		}
	}
}
