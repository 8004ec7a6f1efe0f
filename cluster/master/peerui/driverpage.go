package peerui

import (
	"html"
	"regexp"
	"strings"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
)

var (
	tableRow  = regexp.MustCompile(`(?s)<tr[^>]*>.*?</tr>`)
	tableCell = regexp.MustCompile(`(?s)<td[^>]*>.*?</td>`)
	htmlTag   = regexp.MustCompile(`<[^>]*>`)
)

// finalDriverStates holds the final states by their names on a worker's page.
var finalDriverStates = map[string]fsm.DriverState{
	"FINISHED": fsm.DriverStateFinished,
	"KILLED":   fsm.DriverStateKilled,
	"FAILED":   fsm.DriverStateFailed,
	"ERROR":    fsm.DriverStateError,
}

// WorkerPage implements leader.WorkerPageFetcher.
func (r *Reader) WorkerPage(ui leader.WebUI, done func(*leader.WorkerPage)) {
	go func() {
		page := parseDriverTables(string(r.fetch(r.slots, ui, "/", maxWorkerPage)))
		r.post(func() { done(page) })
	}()
}

// parseDriverTables reads the "Finished Drivers" table of a worker's page, or returns nil if the page is incomplete.
// The columns are id, main class, state and, last, notes (deploy/worker/ui/WorkerPage.scala, driverRow). Running
// drivers have rows of the same shape.
func parseDriverTables(text string) *leader.WorkerPage {
	if !strings.Contains(text, "</html>") {
		return nil
	}
	page := &leader.WorkerPage{Text: text, Finished: map[string]leader.DriverOutcome{}}
	for _, row := range tableRow.FindAllString(text, -1) {
		cells := tableCell.FindAllString(row, -1)
		if len(cells) < 4 {
			continue
		}
		state, final := finalDriverStates[cellText(cells[2])]
		if !final {
			continue
		}
		outcome := leader.DriverOutcome{State: state}
		if state == fsm.DriverStateError { // Other notes are not exceptions.
			outcome.Note = cellText(cells[len(cells)-1])
		}
		page.Finished[cellText(cells[0])] = outcome
	}
	return page
}

func cellText(cell string) string {
	return strings.TrimSpace(html.UnescapeString(htmlTag.ReplaceAllString(cell, "")))
}
