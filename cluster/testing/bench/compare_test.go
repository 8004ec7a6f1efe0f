package main

import "testing"

func TestOnlyAMeasuredRatioBelowItsFloorFails(t *testing.T) {
	for _, tt := range []struct {
		times, floor float64
		fails        bool
	}{
		{times: 4.9, floor: 5, fails: true},
		{times: 5, floor: 5},
		{times: 0, floor: 5}, // one master was not measured
		{times: 0.1},
	} {
		if err := checkFloors([]Comparison{{Times: tt.times, Floor: tt.floor}}); (err != nil) != tt.fails {
			t.Errorf("ratio %g, floor %g: %v", tt.times, tt.floor, err)
		}
	}
}
