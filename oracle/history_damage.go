// This file injects faults into a simulated cluster, mostly by changing the directories of stopped
// servers.

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
)

// randomDamages lists the faults from which a job without a named damage draws. The order and the
// repetition determine which fault a seed selects.
var randomDamages = []string{
	"nothing", "nothing", "older image", "older images of many", "wiped", "wiped many",
	"regenerated", "log of another",
	"stable store of another", "files exchanged", "directories exchanged", "snapshots of another time",
	"snapshots lost", "peers.json", "peers.json on some", "an entry edited", "the term edited",
}

// damageRemovedWhileIsolated removes a server from the cluster without its knowledge. It is never
// chosen at random.
const damageRemovedWhileIsolated = "removed while away"

// damageChangedAddress gives a member a bad address while the cluster runs, as
// conductor_addServerAsVoter can. Raft accepts any string as an address.
const damageChangedAddress = "another address"

// loopbackAddresses connect each server that dials them to itself.
var loopbackAddresses = []string{
	"127.0.0.1:50050", "localhost:50050", "[::1]:50050", "0.0.0.0:50050", "[::]:50050",
}

// unreachableAddresses cannot be dialed, or do not reach a Raft server.
var unreachableAddresses = []string{
	"http://10.9.0.2:50050", "2001:db8::2:50050", "seq-2.example", "seq-2.example:0", "10.9.0.300:50050",
}

// changeAddress makes the leader assign a loopback or unreachable address to a random server.
func (sim *simulation) changeAddress() {
	leader := sim.awaitLeader()
	if leader == nil {
		sim.recordStep("no leader")
		return
	}
	id := sim.pickServers(1)[0]
	addresses := loopbackAddresses
	if sim.chance(60) {
		addresses = unreachableAddresses
	}
	address := addresses[sim.randomIndex(len(addresses))]
	err := awaitFuture(leader.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(address), 0, time.Second))
	sim.result.AffectedServers = append(sim.result.AffectedServers, id)
	sim.recordStep("%s at %s: %v", id, address, err)
	sim.commitBlocks(1 + sim.randomIndex(3))
}

// serverDir returns the directory of a server.
func (sim *simulation) serverDir(id string) string { return filepath.Join(sim.dir, id) }

// wipe deletes the directory of a server.
func (sim *simulation) wipe(id string) error { return os.RemoveAll(sim.serverDir(id)) }

// deleteSnapshots deletes all snapshots of a server.
func (sim *simulation) deleteSnapshots(id string) error {
	return os.RemoveAll(filepath.Join(sim.serverDir(id), "snapshots"))
}

// swapStores swaps the files of a server's log store and stable store.
func (sim *simulation) swapStores(id string) error {
	dir := sim.serverDir(id)
	return swapPaths(filepath.Join(dir, logFile), filepath.Join(dir, stableFile))
}

// resetTerm sets the current term of a server to 1.
func (sim *simulation) resetTerm(id string) error {
	return sim.withStores(id, func(stores *serverStores) error {
		return stores.stable.SetUint64(currentTermKey, 1)
	})
}

// pickServers returns up to count distinct server ids in random order.
func (sim *simulation) pickServers(count int) []string {
	ids := append([]string{}, sim.result.Servers...)
	for i := range ids {
		j := i + sim.randomIndex(len(ids)-i)
		ids[i], ids[j] = ids[j], ids[i]
	}
	if count > len(ids) {
		count = len(ids)
	}
	return ids[:count]
}

// injectDamage applies the named fault, or a random one if the name is empty, to the stopped
// servers.
func (sim *simulation) injectDamage(damage string) error {
	if damage == "" {
		damage = randomDamages[sim.randomIndex(len(randomDamages))]
	}
	sim.result.Damage = damage
	majority := len(sim.result.Servers)/2 + 1
	switch damage {
	case "nothing", damageRemovedWhileIsolated, damageChangedAddress:
		return nil
	case "older image":
		return sim.damageServers(1, sim.restoreOlderImage)
	case "older images of many":
		return sim.damageServers(majority, sim.restoreOlderImage)
	case "wiped":
		return sim.damageServers(1, sim.wipe)
	case "wiped many":
		return sim.damageServers(majority, sim.wipe)
	case "regenerated":
		return sim.damageServers(1, sim.regenerate)
	case "log of another":
		return sim.damagePair(func(from, to string) error {
			return copyFile(sim.serverDir(from), sim.serverDir(to), logFile)
		})
	case "stable store of another":
		return sim.damagePair(func(from, to string) error {
			return copyFile(sim.serverDir(from), sim.serverDir(to), stableFile)
		})
	case "files exchanged":
		return sim.damageServers(1, sim.swapStores)
	case "directories exchanged":
		return sim.damagePair(func(a, b string) error {
			return swapPaths(sim.serverDir(a), sim.serverDir(b))
		})
	case "snapshots of another time":
		return sim.damageServers(1, sim.restoreOldestSnapshots)
	case "snapshots lost":
		return sim.damageServers(1, sim.deleteSnapshots)
	case "peers.json":
		return sim.damageServers(len(sim.result.Servers), func(id string) error {
			return sim.recoverCluster(id, sim.result.Servers)
		})
	case "peers.json on some":
		peers := sim.pickServers(1 + sim.randomIndex(majority))
		return sim.damageServers(1+sim.randomIndex(majority), func(id string) error {
			return sim.recoverCluster(id, append([]string{id}, peers...))
		})
	case "an entry edited":
		return sim.damageServers(1, sim.editEntry)
	case "the term edited":
		return sim.damageServers(1, sim.resetTerm)
	}
	return fmt.Errorf("unknown damage %q", damage)
}

// damageServers applies action to count random servers, and records them as affected.
func (sim *simulation) damageServers(count int, action func(id string) error) error {
	for _, id := range sim.pickServers(count) {
		sim.result.AffectedServers = append(sim.result.AffectedServers, id)
		if err := action(id); err != nil {
			return fmt.Errorf("%s of %s: %w", sim.result.Damage, id, err)
		}
	}
	return nil
}

// damagePair applies action to two random servers. A cluster of one server is left undamaged.
func (sim *simulation) damagePair(action func(a, b string) error) error {
	pair := sim.pickServers(2)
	if len(pair) < 2 {
		sim.result.Damage = "nothing"
		return nil
	}
	sim.result.AffectedServers = pair
	return action(pair[0], pair[1])
}

// restoreOlderImage replaces a server's directory with a random earlier copy, if there is one.
func (sim *simulation) restoreOlderImage(id string) error {
	images := sim.diskImages[id]
	if len(images) == 0 {
		return nil
	}
	if err := sim.wipe(id); err != nil {
		return err
	}
	return os.CopyFS(sim.serverDir(id), os.DirFS(images[sim.randomIndex(len(images))]))
}

// restoreOldestSnapshots replaces a server's snapshots with those of its oldest disk image, if
// there is one.
func (sim *simulation) restoreOldestSnapshots(id string) error {
	images := sim.diskImages[id]
	if len(images) == 0 {
		return nil
	}
	to := filepath.Join(sim.serverDir(id), "snapshots")
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	return os.CopyFS(to, os.DirFS(filepath.Join(images[0], "snapshots")))
}

// regenerate replaces a server's state with freshly bootstrapped state.
func (sim *simulation) regenerate(id string) error {
	if err := sim.wipe(id); err != nil {
		return err
	}
	if err := os.MkdirAll(sim.serverDir(id), 0o755); err != nil {
		return err
	}
	return sim.withStores(id, func(stores *serverStores) error {
		snapshots := raft.NewInmemSnapshotStore()
		_, transport := raft.NewInmemTransport(historyAddress(id))
		return raft.BootstrapCluster(historyConfig(id, 0), stores.log, stores.stable, snapshots,
			transport, sim.voterConfiguration(sim.result.Servers))
	})
}

// voterConfiguration returns a configuration in which each distinct id is a voter.
func (sim *simulation) voterConfiguration(ids []string) raft.Configuration {
	var members raft.Configuration
	seen := map[string]bool{}
	for _, id := range ids {
		if !seen[id] {
			members.Servers = append(members.Servers,
				raft.Server{ID: raft.ServerID(id), Address: historyAddress(id)})
		}
		seen[id] = true
	}
	return members
}

// recoverCluster forces a configuration on a server, as a recovery with peers.json does.
func (sim *simulation) recoverCluster(id string, ids []string) error {
	return sim.withStores(id, func(stores *serverStores) error {
		config := historyConfig(id, 0)
		snapshots, err := raft.NewFileSnapshotStoreWithLogger(sim.serverDir(id), 1, config.Logger)
		if err != nil {
			return err
		}
		_, transport := raft.NewInmemTransport(historyAddress(id))
		err = raft.RecoverCluster(config, &historyFSM{}, stores.log, stores.stable, snapshots,
			transport, sim.voterConfiguration(ids))
		if err != nil {
			// A server without state can't be recovered.
			sim.recordStep("peers.json on %s: %v", id, err)
		}
		return nil
	})
}

// editEntry changes a random log entry. A command gets another block, and any other entry a higher
// term.
func (sim *simulation) editEntry(id string) error {
	return sim.withStores(id, func(stores *serverStores) error {
		first, err := stores.log.FirstIndex()
		if err != nil || first == 0 {
			return err
		}
		last, err := stores.log.LastIndex()
		if err != nil {
			return err
		}
		var entry raft.Log
		err = stores.log.GetLog(first+uint64(sim.randomIndex(int(last-first+1))), &entry)
		// The log of a server that was sent a snapshot has a gap.
		if errors.Is(err, raft.ErrLogNotFound) {
			err = stores.log.GetLog(last, &entry)
		}
		if err != nil {
			return err
		}
		if entry.Type == raft.LogCommand {
			entry.Data = sim.blocks.envelope(1000 + sim.nextBlock)
		} else {
			entry.Term++
		}
		return stores.log.StoreLog(&entry)
	})
}

// withStores opens the stores of a stopped server for the duration of action.
func (sim *simulation) withStores(id string, action func(stores *serverStores) error) (err error) {
	stores, err := openStores(sim.serverDir(id), storeOptions{noSync: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stores.Close()) }()
	return action(stores)
}

// copyFile copies the named file between two directories. A missing source file is not an error.
func copyFile(from, to, name string) error {
	content, err := os.ReadFile(filepath.Join(from, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(to, name), content, storeFileMode)
}

// swapPaths exchanges two files or directories.
func swapPaths(a, b string) error {
	return errors.Join(os.Rename(a, a+".x"), os.Rename(b, a), os.Rename(a+".x", b))
}
