package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// shopVersionLabel is a label of the app's image, so the engines list it with each container.
const shopVersionLabel = "shop.version"

// checkProduction asks the owner's questions after a step. The step itself has checked its exit codes.
func (o *shopOwner) checkProduction(t *testing.T) error {
	if err := o.checkVersion(t, "shop", o.productionVersion); err != nil {
		return err
	}
	order, err := o.customer.awaitOrder(t.Context())
	if err != nil {
		return err
	}
	if err := o.awaitShipment("shop", order); err != nil {
		return err
	}
	return o.checkData("shop", o.customer.orders())
}

// checkVersion asks the engines, not shoal, whether the stack runs completely and in one version. It does not wait,
// because a command that has exited must have finished its work.
func (o *shopOwner) checkVersion(t *testing.T, stack string, version int) error {
	counts := map[string]int{}
	for _, server := range o.servers {
		containers, err := dialed(t, server.Engine).ContainerList(t.Context(), container.ListOptions{})
		if err != nil {
			return err
		}
		for _, c := range containers {
			name, isInStack := strings.CutPrefix(c.Labels["com.docker.swarm.service.name"], stack+"_")
			if !isInStack {
				continue
			}
			counts[name]++
			if got := c.Labels[shopVersionLabel]; name != "db" && got != strconv.Itoa(version) {
				return fmt.Errorf("%s_%s runs the wrong version on %s: %s, want %d", stack, name, server.Name, got, version)
			}
		}
	}
	if counts["web"] != 2 || counts["worker"] != 1 || counts["db"] != 1 {
		return fmt.Errorf("stack %s runs the containers %v, want two of web, one of worker and one of db", stack, counts)
	}
	return nil
}

// checkCronJob runs the nightly report now. The job must have the image of the web service.
func (o *shopOwner) checkCronJob(t *testing.T) error {
	report := service(t, o.servers[0], "shop_report").Spec.TaskTemplate.ContainerSpec.Image
	web := service(t, o.servers[0], "shop_web").Spec.TaskTemplate.ContainerSpec.Image
	if report != web {
		return fmt.Errorf("the cron job has the image %s, but web has %s", report, web)
	}
	return o.expect(t, 0, "shoal service run shop_report")
}

// awaitShipment waits until the worker has shipped an order, and the web service sees the file that the worker wrote.
func (o *shopOwner) awaitShipment(stack string, order shopOrder) error {
	const command = `shoal exec %[1]s_web.1 -- sh -c 'until [ -s /uploads/%[2]s.gz ]; do [ $((i += 1)) -lt 120 ] || exit; sleep 0.5; done'`
	if err := o.shell(fmt.Sprintf(command, stack, order.upload)).Err(); err != nil {
		return fmt.Errorf("the worker does not ship orders: %w", err)
	}
	return nil
}

// checkData checks that each accepted order has exactly one row and an intact upload. The pattern for the uploads
// leaves out the worker's .gz files.
func (o *shopOwner) checkData(stack string, orders []shopOrder) error {
	result := o.shell("shoal exec " + stack + `_web.2 -- sh -ec 'psql -Atc "SELECT upload FROM orders"; cd /uploads; sha256sum *[0-9a-f]'`)
	if err := result.Err(); err != nil {
		return err
	}
	counts := map[string]int{}
	for _, line := range lines(result.Stdout) {
		counts[line]++
	}
	var wrong []string
	for _, order := range orders {
		want := 1
		if order.mustBeGone {
			want = 0
		} else if order.err != nil || order.mayBeLost {
			continue
		}
		rows := counts[order.upload]
		uploads := counts[order.upload+"  "+order.upload]
		if rows != want || uploads != want {
			const format = "the order of %s has %d rows and %d intact uploads, want %d"
			wrong = append(wrong, fmt.Sprintf(format, order.sent.Format(time.StampMilli), rows, uploads, want))
		}
	}
	if len(wrong) > 0 {
		return fmt.Errorf("stack %s has wrong data for %d of %d orders: %q", stack, len(wrong), len(orders), wrong[:min(len(wrong), 10)])
	}
	return nil
}

// checkEnvironment asks the owner's questions about staging or a preview, which must share no data with production.
func (o *shopOwner) checkEnvironment(t *testing.T, stack, domain string) error {
	if err := o.checkVersion(t, stack, o.folderVersion); err != nil {
		return err
	}
	var trial shopOrder
	testbed.Eventually(t, patience, func() error { // The certificate is issued in the background.
		trial = o.customer.place(t.Context(), domain)
		return trial.err
	})
	if err := o.awaitShipment(stack, trial); err != nil {
		return err
	}
	production := o.customer.orders()
	for i := range production {
		production[i].mustBeGone = true
	}
	if err := o.checkData(stack, append(production, trial)); err != nil {
		return err
	}
	trial.mustBeGone = true
	return o.checkData("shop", []shopOrder{trial})
}
