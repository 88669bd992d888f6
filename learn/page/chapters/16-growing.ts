import type { Fact } from '../board/stop.ts'
import type { KeyView } from '../board/view.ts'
import { at, BEGIN_MS, get, put, slowLink } from './actions.ts'
import type { Chapter } from './chapter.ts'
import {
  all,
  breaks,
  chainIs,
  contradict,
  has,
  isLinearizable,
  linkIs,
  op,
  replicas,
  returned,
  stop,
  travels,
} from './facts.ts'
import { board } from './scene.ts'

const TWO_CHAINS = { servers: 4, chains: 2, replicationFactor: 2 }

/**
 * The hash slot (group of keys) that contains x moves to another chain while a client writes x=B. The old
 * chain writes a log entry that gives up the slot. The link from n3 to n4 is slow, so that entry is still
 * uncommitted at n3 when x=B arrives. The last page is slow too, so x=B commits before the move ends.
 */
const story = [
  put(0, 'client-1', 'x', 'A'),
  at(1000, { type: 'move-slot', key: 'x' }),
  slowLink(1000, 'n3', 'n4', 30),
  put(2200, 'client-1', 'x', 'B'),
  slowLink(2200, 'n3', 'n1', 35),
  get(6000, 'client-2', 'x'),
]

const slotIs = (names: string, wanted: KeyView['slot'] | 'owned'): Fact =>
  replicas(names, ({ keys }) => keys.some(({ slot = 'owned' }) => slot === wanted))

/** The first pauses (stops) and their sentences, which two scenarios of this chapter share. */
const BEGINNING = [
  stop(
    'Keys are grouped into slots. The slot of x belongs to chain c1, and the operator wants to move it to chain c0.',
    'n3 n4',
    slotIs('n3 n4', 'owned'),
    chainIs('n1 n2'),
    chainIs('n3 n4'),
    replicas('n3 n4', ({ chain }) => chain === 'c1'),
    has('n1 n2', ''),
  ),
  stop(
    'c0 copies x = A from c1, and shows the copy to no client. c1 still serves x.',
    'n1',
    slotIs('n1', 'copy'),
    has('n1', 'A dirty'),
    slotIs('n3 n4', 'owned'),
  ),
  stop(
    'The copy is up to date, so the manager lets n3 append an entry that gives the slot up. It travels slowly to n4.',
    'n3',
    slotIs('n3', 'given up'),
    linkIs('n3>n4', 'slow'),
  ),
]

export const GROWING: Chapter = {
  id: '16-growing',
  number: 16,
  title: 'Growing: a slot moves',
  summary: 'The old chain must stop writing a key before the new chain takes its last copy.',
  question: {
    text: 'The key x moves to another chain, which has copied x = A. The old head appends the entry that ends the copying. Before that entry commits, it accepts x = B, and the client gets ok. What does a read return after the move?',
    choices: [
      'B, because the write was acknowledged',
      'A, and B is lost for ever',
      'A, until the new chain has caught up',
    ],
    answer: 1,
    because:
      'The new chain copies the log only up to that entry. The write comes after it, and the old chain deletes its keys after the move.',
  },
  scenarios: [
    board({
      id: 'keeps-writing',
      title: 'The old chain keeps writing',
      watch: ['Which servers ever have x = B?'],
      outcome: 'The write of B is acknowledged, and a later read returns A. This is not linearizable.',
      options: { ...TWO_CHAINS, mutant: 'writes-after-giving-up' },
      actions: story,
      untilMs: BEGIN_MS + 7000,
      expect: { verdict: 'not-linearizable', violations: ['OneOwner'] },
      stops: [
        ...BEGINNING,
        stop(
          'In this run, a rule is left out: n3 accepts x = B, although it has given the slot up.',
          'n3 client-1',
          has('n3', 'B dirty, A clean'),
          slotIs('n3', 'given up'),
        ),
        stop(
          'The entry that gives the slot up has committed, so n3 tells c0 that the copy is complete. But B is not in it.',
          'n3 n3>n1',
          travels('n3>n1', 'last page'),
          has('n1 n2', 'A clean'),
          has('n3', 'B dirty, A clean'),
        ),
        stop(
          'The manager gives the slot to c0, although the two chains have different values of x.',
          'n1 n4',
          breaks('OneOwner'),
          has('n1 n2', 'A clean'),
          has('n4', 'B clean'),
        ),
        stop(
          'c1 has answered the write with ok, and has then deleted x. Now no server can return B.',
          'client-1 n3 n4',
          all(op('put x=B', 'ok'), has('n3 n4', '')),
          has('n1 n2', 'A clean'),
        ),
        stop(
          'Client 2 reads x, and gets A. An acknowledged write is lost, although no server has failed.',
          'client-1 client-2',
          returned('get x', 'A'),
          contradict('put x=B', 'get x'),
        ),
      ],
    }),
    board({
      id: 'waits',
      title: 'The write waits for the move',
      watch: ['Which chain commits x = B?'],
      outcome: 'The write waits, and then goes to the new chain. The read returns B.',
      options: TWO_CHAINS,
      actions: story,
      untilMs: BEGIN_MS + 7000,
      stops: [
        ...BEGINNING,
        stop(
          'This time, n3 lets the write of B wait. So it is right when it tells c0 that the copy is complete.',
          'client-1 n3 n3>n1',
          travels('n3>n1', 'last page'),
          op('put x=B', 'open'),
          has('n1 n2 n3 n4', 'A clean'),
        ),
        stop(
          'The manager has given the slot to c0. Client 1 is still waiting.',
          'n1',
          slotIs('n1', 'owned'),
          op('put x=B', 'open'),
        ),
        stop(
          'n3 has refused the write, and client 1 has sent it to the new owner.',
          'client-1 n1',
          has('n1', 'B dirty, A clean'),
        ),
        stop(
          'Client 2 reads B from c0, and c1 has deleted x. The move has delayed one write, and has lost nothing.',
          'client-2',
          returned('get x', 'B'),
          has('n3 n4', ''),
          op('put x=B', 'ok'),
          isLinearizable,
        ),
      ],
    }),
  ],
}
