// This file runs a cluster through a seeded sequence of commits, partitions, restarts and
// membership changes. The order of the random draws determines what a seed produces.

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// simulation is a running cluster, together with the random generator that drives it.
type simulation struct {
	random       splitmix
	dir          string
	blocks       blockChain
	trailingLogs uint64
	// nextBlock is the number of the first block that has not been acknowledged.
	nextBlock uint64
	running   map[string]*historyNode
	// isolated marks the servers that are disconnected from all others.
	isolated map[string]bool
	// diskImages maps a server to copies of its directory, taken while it was stopped.
	diskImages map[string][]string
	result     historyResult
}

// chance returns true with the given probability.
func (sim *simulation) chance(percent int) bool { return int(sim.random.next()%100) < percent }

// randomIndex returns a random number from 0 to n-1.
func (sim *simulation) randomIndex(n int) int { return int(sim.random.next() % uint64(n)) }

// recordStep adds a line to the human-readable trace.
func (sim *simulation) recordStep(format string, args ...any) {
	sim.result.Steps = append(sim.result.Steps, fmt.Sprintf(format, args...))
}

// simulateHistory runs a cluster in job.Dir, stops it, and injects a fault into its disks.
func simulateHistory(job historyJob, blocks blockChain) (*historyResult, error) {
	sim := &simulation{
		random:     splitmix(job.Seed),
		dir:        job.Dir,
		blocks:     blocks,
		nextBlock:  1,
		running:    map[string]*historyNode{},
		isolated:   map[string]bool{},
		diskImages: map[string][]string{},
		result:     historyResult{Acked: []uint64{}, AffectedServers: []string{}},
	}
	if err := sim.runScenario(job); err != nil {
		return nil, err
	}
	if job.Damage == damageChangedAddress || (job.Damage == "" && sim.chance(10)) {
		job.Damage = damageChangedAddress
		sim.changeAddress()
	}
	if err := sim.stopAll(); err != nil {
		return nil, err
	}
	if err := sim.injectDamage(job.Damage); err != nil {
		return nil, err
	}
	if err := sim.removeDiskImages(); err != nil {
		return nil, err
	}
	return &sim.result, nil
}

// removeDiskImages deletes all copies that saveDiskImage made.
func (sim *simulation) removeDiskImages() error {
	for _, images := range sim.diskImages {
		for _, image := range images {
			if err := os.RemoveAll(image); err != nil {
				return err
			}
		}
	}
	return nil
}

// runScenario runs the fixed scenario if the job sets a number of servers, and a random one
// otherwise.
func (sim *simulation) runScenario(job historyJob) error {
	if job.Servers > 0 {
		return sim.runFixedScenario(job)
	}
	sim.trailingLogs = []uint64{0, 3, 10, 1000}[sim.randomIndex(4)]
	if err := sim.bootstrap(1+sim.randomIndex(5), 10); err != nil {
		return err
	}
	for steps := 3 + sim.randomIndex(8); steps > 0; steps-- {
		if err := sim.runRandomStep(); err != nil {
			return err
		}
	}
	return nil
}

// runFixedScenario bootstraps voters that keep all log entries, restarts them once, and commits
// blocks. If the job requests it, a follower is then isolated and removed.
func (sim *simulation) runFixedScenario(job historyJob) error {
	sim.trailingLogs = 1000
	if err := sim.bootstrap(job.Servers, 0); err != nil {
		return err
	}
	if err := sim.restartAll(); err != nil {
		return err
	}
	sim.commitBlocks(10)
	if job.Damage != damageRemovedWhileIsolated {
		return nil
	}
	for _, id := range sim.runningIDs() {
		if leader := sim.awaitLeader(); leader != nil && leader.id != id {
			sim.isolated[id] = true
			sim.updateConnections()
			sim.recordStep("remove %s: %v", id,
				awaitFuture(leader.raft.RemoveServer(raft.ServerID(id), 0, time.Second)))
			break
		}
	}
	sim.commitBlocks(3)
	return nil
}

// bootstrap starts a new cluster of count servers, and commits its first blocks. Each server except
// the first is a nonvoter with the given probability.
func (sim *simulation) bootstrap(count, percentNonvoters int) error {
	var members raft.Configuration
	for i := 1; i <= count; i++ {
		id := fmt.Sprintf("n%d", i)
		suffrage := raft.Voter
		if i > 1 && percentNonvoters > 0 && sim.chance(percentNonvoters) {
			suffrage = raft.Nonvoter
		}
		members.Servers = append(members.Servers,
			raft.Server{Suffrage: suffrage, ID: raft.ServerID(id), Address: historyAddress(id)})
	}
	for _, member := range members.Servers {
		n, err := sim.startServer(string(member.ID))
		if err != nil {
			return err
		}
		// Raft refuses to bootstrap a nonvoter, which gets the configuration from the leader.
		if member.Suffrage != raft.Voter {
			continue
		}
		// On a busy host, the server may already have received the configuration from a leader.
		if err := n.raft.BootstrapCluster(members).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
			return err
		}
	}
	sim.recordStep("%d servers", count)
	sim.commitBlocks(2 + sim.randomIndex(10))
	return nil
}

// startServer starts a server on its directory, which is created if necessary, and connects it.
func (sim *simulation) startServer(id string) (*historyNode, error) {
	if err := os.MkdirAll(filepath.Join(sim.dir, id), 0o755); err != nil {
		return nil, err
	}
	n, err := startHistoryNode(sim.dir, id, sim.trailingLogs, nil)
	if err != nil {
		return nil, err
	}
	sim.running[id] = n
	if !slices.Contains(sim.result.Servers, id) {
		sim.result.Servers = append(sim.result.Servers, id)
	}
	sim.updateConnections()
	return n, nil
}

// updateConnections connects all running servers to each other, except for the isolated ones.
func (sim *simulation) updateConnections() {
	for a, nodeA := range sim.running {
		for b, nodeB := range sim.running {
			if a == b {
				continue
			}
			if sim.isolated[a] || sim.isolated[b] {
				disconnect(nodeA, nodeB)
			} else {
				connect(nodeA, nodeB)
			}
		}
	}
}

// runningIDs returns the ids of the running servers. They are sorted, so that a seed always makes
// the same choices.
func (sim *simulation) runningIDs() []string {
	ids := make([]string, 0, len(sim.running))
	for id := range sim.running {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// awaitLeader returns a confirmed leader that is not isolated, or nil if none appears in time.
func (sim *simulation) awaitLeader() *historyNode {
	deadline := time.Now().Add(20 * heartbeatTimeout)
	for ; time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		for _, id := range sim.runningIDs() {
			n := sim.running[id]
			if !sim.isolated[id] && n.raft.State() == raft.Leader && awaitFuture(n.raft.VerifyLeader()) == nil {
				return n
			}
		}
	}
	return nil
}

// commitBlocks waits for a leader, and commits up to count blocks on it.
func (sim *simulation) commitBlocks(count int) {
	leader := sim.awaitLeader()
	if leader == nil {
		sim.recordStep("no leader")
		return
	}
	sim.commitBlocksOn(leader, count)
}

// commitBlocksOn commits up to count blocks on n, and records those that were acknowledged. Like a
// sequencer, it sends a block only after the previous one was acknowledged
// (op-node/rollup/sequencing/sequencer.go onBuildSealed).
func (sim *simulation) commitBlocksOn(n *historyNode, count int) {
	acked := 0
	for ; acked < count; acked++ {
		if awaitFuture(n.raft.Apply(sim.blocks.envelope(sim.nextBlock), time.Second)) != nil {
			break
		}
		sim.result.Acked = append(sim.result.Acked, sim.nextBlock)
		sim.nextBlock++
	}
	sim.recordStep("%s: %d of %d acknowledged", n.id, acked, count)
}

// runRandomStep performs one random event. Commits and single restarts are the most likely ones.
func (sim *simulation) runRandomStep() error {
	ids := sim.runningIDs()
	id := ids[sim.randomIndex(len(ids))]
	switch sim.randomIndex(12) {
	case 0, 1, 2:
		sim.commitBlocks(1 + sim.randomIndex(20))
	case 3:
		sim.isolated[id] = !sim.isolated[id]
		sim.recordStep("%s away: %v", id, sim.isolated[id])
		sim.updateConnections()
		sim.commitBlocks(1 + sim.randomIndex(10))
	case 4:
		sim.isolateLeader()
	case 5:
		err := awaitFuture(sim.running[id].raft.Snapshot())
		sim.recordStep("snapshot of %s: %v", id, err)
	case 6, 7:
		return sim.restart(id)
	case 8:
		return sim.addServer()
	case 9:
		sim.removeOrDemote(id)
	case 10:
		if leader := sim.awaitLeader(); leader != nil {
			sim.recordStep("transfer: %v", awaitFuture(leader.raft.LeadershipTransfer()))
		}
	case 11:
		return sim.restartAll()
	}
	return nil
}

// isolateLeader disconnects the leader and makes it append entries that are never replicated. The
// other servers continue, and the old leader may be reconnected.
func (sim *simulation) isolateLeader() {
	leader := sim.awaitLeader()
	if leader == nil || len(sim.running) < 3 {
		return
	}
	sim.isolated[leader.id] = true
	sim.updateConnections()
	// A sequencer retries the same block.
	tries := 1 + sim.randomIndex(4)
	for range tries {
		leader.raft.Apply(sim.blocks.envelope(sim.nextBlock), time.Second)
	}
	sim.recordStep("%s: alone with %d tries", leader.id, tries)
	sim.commitBlocks(1 + sim.randomIndex(5))
	if sim.chance(60) {
		delete(sim.isolated, leader.id)
		sim.updateConnections()
		sim.commitBlocks(1)
	}
}

// restart stops a server, saves a disk image, and starts it again. The other servers may commit
// blocks in the meantime.
func (sim *simulation) restart(id string) error {
	if err := sim.running[id].stop(); err != nil {
		return err
	}
	delete(sim.running, id)
	if err := sim.saveDiskImage(id); err != nil {
		return err
	}
	if sim.chance(50) {
		sim.commitBlocks(1 + sim.randomIndex(10))
	}
	_, err := sim.startServer(id)
	sim.recordStep("%s restarted", id)
	return err
}

// saveDiskImage copies the directory of a stopped server to a sibling of the cluster's directory.
func (sim *simulation) saveDiskImage(id string) error {
	name := fmt.Sprintf("%s.image-%s-%d", filepath.Base(sim.dir), id, len(sim.diskImages[id]))
	image := filepath.Join(filepath.Dir(sim.dir), name)
	if err := os.CopyFS(image, os.DirFS(sim.serverDir(id))); err != nil {
		return err
	}
	sim.diskImages[id] = append(sim.diskImages[id], image)
	return nil
}

// restartAll stops all servers, saves their disk images, starts them again, and commits blocks.
func (sim *simulation) restartAll() error {
	for _, id := range sim.runningIDs() {
		if err := sim.running[id].stop(); err != nil {
			return err
		}
	}
	for _, id := range sim.runningIDs() {
		if err := sim.saveDiskImage(id); err != nil {
			return err
		}
	}
	stopped := sim.runningIDs()
	sim.running = map[string]*historyNode{}
	for _, id := range stopped {
		if _, err := sim.startServer(id); err != nil {
			return err
		}
	}
	sim.recordStep("all restarted")
	sim.commitBlocks(1 + sim.randomIndex(5))
	return nil
}

// addServer adds a new voter or nonvoter, unless there is no leader or six servers exist already.
func (sim *simulation) addServer() error {
	leader := sim.awaitLeader()
	if leader == nil || len(sim.result.Servers) >= 6 {
		return nil
	}
	id := fmt.Sprintf("n%d", len(sim.result.Servers)+1)
	if _, err := sim.startServer(id); err != nil {
		return err
	}
	var future raft.IndexFuture
	if sim.chance(70) {
		future = leader.raft.AddVoter(raft.ServerID(id), historyAddress(id), 0, time.Second)
	} else {
		future = leader.raft.AddNonvoter(raft.ServerID(id), historyAddress(id), 0, time.Second)
	}
	sim.recordStep("add %s: %v", id, awaitFuture(future))
	sim.commitBlocks(1 + sim.randomIndex(5))
	return nil
}

// removeOrDemote removes or demotes a follower, which may be isolated first. It does nothing if
// fewer than three servers are running.
func (sim *simulation) removeOrDemote(id string) {
	if len(sim.running) < 3 {
		return
	}
	if sim.chance(50) {
		sim.isolated[id] = true
		sim.updateConnections()
	}
	leader := sim.awaitLeader()
	if leader == nil || leader.id == id {
		return
	}
	if sim.chance(70) {
		sim.recordStep("remove %s: %v", id,
			awaitFuture(leader.raft.RemoveServer(raft.ServerID(id), 0, time.Second)))
	} else {
		sim.recordStep("demote %s: %v", id,
			awaitFuture(leader.raft.DemoteVoter(raft.ServerID(id), 0, time.Second)))
	}
	sim.commitBlocks(1 + sim.randomIndex(5))
}

// stopAll stops all servers, with random pauses between some of them.
func (sim *simulation) stopAll() error {
	var stopErr error
	for _, id := range sim.runningIDs() {
		if sim.chance(30) {
			time.Sleep(time.Duration(sim.randomIndex(40)) * time.Millisecond)
		}
		stopErr = errors.Join(stopErr, sim.running[id].stop())
	}
	return stopErr
}
