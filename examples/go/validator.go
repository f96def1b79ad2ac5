package main

import (
	"time"

	cmtproto "github.com/cometbft/cometbft/proto/tendermint/types"
	"github.com/cometbft/cometbft/types"
)

// The steps of a round, in their order.
var steps = map[cmtproto.SignedMsgType]int64{cmtproto.ProposalType: 1, cmtproto.PrevoteType: 2, cmtproto.PrecommitType: 3}

// guardedValidator keeps the key of another PrivValidator, and asks Interlock before each signature.
type guardedValidator struct {
	types.PrivValidator
	interlock interlock
}

func (v guardedValidator) SignVote(chainID string, vote *cmtproto.Vote) error {
	// A node that restarts votes again with a new timestamp. CometBFT does not punish that, so it must be a repeat.
	timeless := *vote
	timeless.Timestamp = time.Time{}
	position := [3]int64{vote.Height, int64(vote.Round), steps[vote.Type]}
	if err := v.interlock.permit(position, types.VoteSignBytes(chainID, &timeless)); err != nil {
		return err
	}
	return v.PrivValidator.SignVote(chainID, vote)
}

func (v guardedValidator) SignProposal(chainID string, proposal *cmtproto.Proposal) error {
	position := [3]int64{proposal.Height, int64(proposal.Round), steps[cmtproto.ProposalType]}
	if err := v.interlock.permit(position, types.ProposalSignBytes(chainID, proposal)); err != nil {
		return err
	}
	return v.PrivValidator.SignProposal(chainID, proposal)
}
