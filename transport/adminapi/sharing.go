package adminapi

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// GraceNever is the grace period with which no executor is parked or evicted.
const GraceNever = -1

// EvictionWarning names the risk of any other grace period, and the remedies. Its lines are wrapped for a terminal.
const EvictionWarning = `Repeated evictions can fail any job with a shuffle, unless it uses the external shuffle service
or raises spark.stage.maxConsecutiveAttempts. A single one can fail a job that uses
localCheckpoint, a barrier stage, or RDD repartition after a shuffle. A job keeps its executors
with spark.executorEnv.RAFTMASTER_RECLAIM=never.`

// SharingSetting is the cluster's setting for fair sharing; see docs/operations/sharing.md.
type SharingSetting struct {
	On bool `json:"on"`
	// GraceMillis is the time from parking an executor to its eviction, or GraceNever (-1). It also applies to the
	// executors that are parked when sharing is turned off.
	GraceMillis int64 `json:"grace_millis"`
	// Overcommit is how many times a worker's cores may be booked while sharing is on. It is 1 until the upgrade from
	// protocol version 1 is finalized.
	Overcommit int `json:"overcommit"`
}

// Grace formats the grace period so that ParseGrace reads it, such as "60s" or "never".
func (s SharingSetting) Grace() string {
	grace := time.Duration(s.GraceMillis) * time.Millisecond
	switch {
	case s.GraceMillis == GraceNever:
		return "never"
	case grace >= time.Hour && grace%time.Hour == 0:
		return fmt.Sprint(int64(grace/time.Hour), "h")
	case grace > time.Minute && grace%time.Minute == 0:
		return fmt.Sprint(int64(grace/time.Minute), "m")
	case grace%time.Second == 0:
		return fmt.Sprint(int64(grace/time.Second), "s")
	}
	return grace.String()
}

// ParseGrace converts "never" or a duration with a unit, such as "90s" or "5m", to a value of GraceMillis.
func ParseGrace(text string) (int64, error) {
	if strings.EqualFold(text, "never") {
		return GraceNever, nil
	}
	grace, err := time.ParseDuration(text)
	if err != nil || grace < 0 {
		return 0, Errorf(CodeBadRequest, "invalid grace period %q: give a duration such as 60s or 5m, or never", text)
	}
	return grace.Milliseconds(), nil
}

// ParseOvercommit converts a positive number to a value of SharingRequest.Overcommit, and "" to 0.
func ParseOvercommit(text string) (int, error) {
	if text == "" {
		return 0, nil
	}
	factor, err := strconv.Atoi(text)
	if err != nil || factor < 1 {
		return 0, Errorf(CodeBadRequest, "invalid overcommit factor %q: give a whole number, at least 1", text)
	}
	return factor, nil
}

// Share is the part of the cluster to which fair sharing entitles an application or a user.
type Share struct {
	Cores int `json:"cores"`
	// MemoryMB is an estimate for an application without spark.executor.cores.
	MemoryMB int `json:"memory_mb"`
}

// Sharing is the setting, and how the cluster is divided now.
type Sharing struct {
	SharingSetting
	// Note is set if the responding master's spark.raftmaster.sharing disagrees with On, or if Overcommit awaits the end
	// of an upgrade.
	Note string `json:"note"`
	// Users holds those with an active application, sorted by name.
	Users []SharingUser `json:"users"`
	// DriverCores and DriverMemoryMB are what cluster-mode drivers hold. It is not part of any share.
	DriverCores    int `json:"driver_cores"`
	DriverMemoryMB int `json:"driver_memory_mb"`
}

// SharingUser holds the active applications with one App.SharingUser, and the sums of their fields of the same names.
type SharingUser struct {
	Name string `json:"name"`
	// Share is nil while sharing is off.
	Share           *Share `json:"share"`
	Cores           int    `json:"cores"`
	MemoryMB        int    `json:"memory_mb"`
	Executors       int    `json:"executors"`
	ParkedExecutors int    `json:"parked_executors"`
	// Apps are in queue order. Their Wait is not set.
	Apps []App `json:"apps"`
}

// SharingResponse is the body of GET /v1/sharing.
type SharingResponse struct {
	Source
	Sharing
}

// SharingRequest is the body of POST /v1/sharing/set.
type SharingRequest struct {
	On bool `json:"on"`
	// Grace is the grace period, such as "60s" or "never". A duration allows evictions, which can fail jobs. If it is
	// empty, a request that turns sharing from off to on sets "never", and any other keeps the cluster's value.
	Grace string `json:"grace"`
	// Overcommit is from 1 to 100. If it is 0, the cluster keeps the value that it has.
	Overcommit int  `json:"overcommit,omitempty"`
	DryRun     bool `json:"dry_run"`
}

// SharingChange is the outcome of a SharingRequest.
type SharingChange struct {
	// SharingSetting is the requested setting, and Changed is false if the cluster had it already.
	SharingSetting
	Changed bool `json:"changed"`
	// Reclaims are those that the scheduler would decide on first under this setting. If they are very many, it makes
	// further ones afterwards.
	Reclaims []Reclaim `json:"reclaims"`
	// ParkedExecutors counts those that were parked before the request.
	ParkedExecutors int  `json:"parked_executors"`
	DryRun          bool `json:"dry_run"`
}

// SharingDryRunResponse is the body of GET /v1/sharing/dry-run?grace=GRACE&overcommit=N.
type SharingDryRunResponse struct {
	Source
	SharingChange
}

// Values of Reclaim.Action.
const (
	ReclaimPark  = "park"
	ReclaimEvict = "evict"
)

// Reclaim is the scheduler's plan to park or evict an executor.
type Reclaim struct {
	// Action is "park" or "evict". Later is set if it waits for the end of a grace period.
	Action string `json:"action"`
	Later  bool   `json:"later"`
	// Executor belongs to the application with the name AppName.
	Executor Executor `json:"executor"`
	AppName  string   `json:"app_name"`
	// ForID and ForName are those of the application or waiting driver that needs the room, if there is one.
	ForID   string `json:"for_id"`
	ForName string `json:"for_name"`
}

// Step describes the action and its time.
func (r Reclaim) Step() string {
	if r.Later {
		return r.Action + " after the grace period"
	}
	return r.Action + " now"
}

// CountExecutors formats a number of executors of which some may be parked, such as "3 executors (1 parked)".
func CountExecutors(all, parked int) string {
	text := fmt.Sprint(all, " executors")
	if all == 1 {
		text = "1 executor"
	}
	if parked > 0 {
		text += fmt.Sprintf(" (%d parked)", parked)
	}
	return text
}
