package metrics

import (
	"github.com/shoal-cluster/shoal/cluster/api"
)

// tasks sends the metrics of this node's tasks, with one series for each slot. While an update runs a new
// task before stopping the old one, only the newer task is reported.
func (s sink) tasks(f Facts) {
	type slot struct{ service, slot string }
	newest := map[slot]string{}
	for id, t := range f.Tasks {
		at := slot{t.Service, t.Slot}
		if other, ok := newest[at]; !ok || t.Since.After(f.Tasks[other].Since) || t.Since.Equal(f.Tasks[other].Since) && id > other {
			newest[at] = id
		}
	}
	samples := map[string]*api.TaskSample{}
	for i := range f.Usage.Tasks {
		samples[f.Usage.Tasks[i].TaskID] = &f.Usage.Tasks[i]
	}
	for at, id := range newest {
		labels := []string{"service", at.service, "slot", at.slot}
		t := f.Tasks[id]
		s.gauge(
			"shoal_task_state",
			"The state of a slot's task. The value is 1, and the state label holds the current state.",
			1,
			append(labels[:4:4], "state", t.State)...)
		s.gauge("shoal_task_healthy", "Whether a task is running and passes its health check, if it has one.", flag(t.Healthy), labels...)
		s.counter("shoal_task_restarts_total", "Restarts of a slot since the service's last update that happened because the "+
			"slot's task exited on its own.", float64(t.Restarts), labels...)
		if u := samples[id]; u != nil {
			s.task(u, labels)
		}
	}
}

func (s sink) task(u *api.TaskSample, labels []string) {
	s.counter("shoal_task_cpu_seconds_total", "CPU time used by a task, from its cgroup.", u.CPUSeconds, labels...)
	s.gauge("shoal_task_memory_working_set_bytes", "Memory used by a task, excluding inactive page cache, from its cgroup.", float64(u.Memory), labels...)
	s.gauge("shoal_task_memory_limit_bytes", "Memory limit of a task, or the node's total memory if the task has no limit.", float64(u.MemoryLimit), labels...)
	s.counter("shoal_task_network_receive_bytes_total", "Bytes that a task's interfaces received.", float64(u.Received), labels...)
	s.counter("shoal_task_network_transmit_bytes_total", "Bytes that a task's interfaces sent.", float64(u.Sent), labels...)
	s.counter("shoal_task_block_read_bytes_total", "Bytes that a task read from disks, from its cgroup.", float64(u.BlockRead), labels...)
	s.counter("shoal_task_block_written_bytes_total", "Bytes that a task wrote to disks, from its cgroup.", float64(u.BlockWritten), labels...)
	s.gauge("shoal_task_processes", "Processes and threads of a task, from its cgroup.", float64(u.Processes), labels...)
	s.gauge("shoal_task_connections", "Open connections to a task, from connection tracking.", float64(u.Connections), labels...)
	s.counter("shoal_task_connections_accepted_total", "TCP connections that a task accepted, from its network namespace.", float64(u.Opened), labels...)
}
