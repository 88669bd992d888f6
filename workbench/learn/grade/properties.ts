/** The graded properties, each with its points in labs 1 to 4. Each lab has 100 points in total. */
export const GRADED_PROPERTIES = {
  runs: { text: 'The code runs without an error', points: [5, 5, 5, 5] },
  quiet: { text: 'The network becomes quiet', points: [5, 5, 5, 0] },
  answered: { text: 'Every request is answered', points: [15, 5, 15, 0] },
  once: { text: 'No request is answered twice', points: [5, 5, 5, 0] },
  propagation: {
    text: 'Each log is a prefix of the predecessor’s log (Update Propagation)',
    points: [20, 5, 10, 0],
  },
  acknowledged: { text: 'An acknowledged write is at every member', points: [25, 5, 15, 0] },
  linearizable: { text: 'The history is linearizable', points: [25, 45, 25, 0] },
  'local-reads': { text: 'A clean read is local (CRAQ §2.3)', points: [0, 25, 0, 0] },
  joins: { text: 'A joiner becomes a member', points: [0, 0, 10, 0] },
  serves: { text: 'The chain serves again after a change', points: [0, 0, 10, 0] },
  'consistency-check': {
    text: 'The follower accepts exactly the messages that fit its log',
    points: [0, 0, 0, 20],
  },
  refusal: { text: 'A refusal adds nothing to the log', points: [0, 0, 0, 10] },
  'goes-back': { text: 'The leader lowers nextIndex after a refusal', points: [0, 0, 0, 5] },
  'by-terms': { text: 'The leader backs up by terms, not by entries (Raft §5.3)', points: [0, 0, 0, 20] },
  'log-matching': { text: 'The logs are equal after a success', points: [0, 0, 0, 15] },
  'old-message': { text: 'An old message removes nothing (Raft figure 2)', points: [0, 0, 0, 15] },
  match: { text: 'A reply claims no more than was compared', points: [0, 0, 0, 10] },
} as const

export type GradedPropertyId = keyof typeof GRADED_PROPERTIES
