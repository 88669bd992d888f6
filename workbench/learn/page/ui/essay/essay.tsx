/** The front page: a title with an opening figure, and below them the essay "CRAQ in five minutes". */
import type { ComponentChildren } from 'preact'
import { useEffect } from 'preact/hooks'
import { GAIN_DELAYS_MS } from '../../essay/gain.ts'
import { CRAQ_VERSUS_RAFT_LOADS, TAIL_BOTTLENECK_LOADS } from '../../essay/loads.ts'
import {
  CLEAN_AND_DIRTY_SCENARIOS,
  DEAD_MEMBER_SCENARIOS,
  INCORRECT_READ_SCENARIOS,
  MIRROR_SCENARIOS,
  PLAIN_CHAIN_REPLICATION_SCENARIOS,
  REMOVED_MEMBER_LEASE_SCENARIOS,
} from '../../essay/scenarios.ts'
import { openBoard } from '../guide/navigation.ts'
import { useVisibility } from '../parts/animation.ts'
import { memo } from '../parts/memo.tsx'
import { ESSAY_URL_FRAGMENT, withBoardRun } from '../run/address.ts'
import { type Route, usePageStore, useRedrawOnPageChange } from '../run/page-store.ts'
import { TouchFigure } from '../touch/touch-figure.tsx'
import { ChainFigure, OpeningFigure } from './chain-figure.tsx'
import { GainFigure } from './gain-figure.tsx'
import { LoadFigure } from './load-figure.tsx'
import { useReadingPlace } from './reading-place.ts'
import './essay.css'

/** Creates a component that shows a word in the colour that the figures use for the same thing. */
const colouredWord = (tone: string) => (props: { readonly children: ComponentChildren }) => (
  <span class={`word is-${tone}`}>{props.children}</span>
)
const Write = colouredWord('write')
const Read = colouredWord('read')
const Ack = colouredWord('ack')
const Query = colouredWord('query')
const Clean = colouredWord('clean')
const Dirty = colouredWord('dirty')
const Lease = colouredWord('lease')

/** A link that takes the cluster of "Your turn" along, as the reader has left it. */
function LinkWithRun(props: {
  readonly place: Parameters<typeof withBoardRun>[1]
  readonly class?: string
  readonly children: ComponentChildren
}) {
  const page = usePageStore()
  useRedrawOnPageChange(page)
  return (
    <a class={props.class} href={`#${withBoardRun(page, props.place)}`}>
      {props.children}
    </a>
  )
}

export const CraqIntroEssay = memo(({ route }: { readonly route: Route }) => {
  useReadingPlace(route)
  return (
    <div class="essay">
      <header class="first-screen">
        <h1>
          <svg viewBox="0 0 32 20" aria-hidden="true">
            <path d="M2 3Q16 33 30 3" />
          </svg>
          Catenary
        </h1>
        <p class="lead">
          A <Write>write</Write> travels along a chain of servers, and any of them answers a <Read>read</Read>
          , but one that is not sure <Query>asks the last one</Query> first.
        </p>
        <OpeningFigure />
        <LinkWithRun class="begin" place={ESSAY_URL_FRAGMENT}>
          CRAQ in five minutes
        </LinkWithRun>
        <nav>
          <a href="#contents">The course</a>
          <LinkWithRun place="board">The board</LinkWithRun>
          <a href="#15/healthy">The race</a>
        </nav>
      </header>
      <main>
        <ChainSections />
        <ReadSections />
        <GainSection />
        <FailureSections />
        <MirrorSection />
        <QuorumSection />
        <YourTurnSection />
        <QuestionsSection />
        <NextStepsSection />
      </main>
    </div>
  )
})

const ChainSections = () => (
  <>
    <section id={ESSAY_URL_FRAGMENT}>
      <h2>A chain of copies</h2>
      <p>
        A server that holds your data can die. So we keep a copy on each of three servers. This is called{' '}
        <em>replication</em>, and its problem is that the copies must agree while the data changes.
      </p>
      <p>
        One way is to put the servers in a line. A <Write>write</Write> enters at the first one, the{' '}
        <em>head</em>, and is passed on to the last one, the <em>tail</em>. Then every server has it, and we
        call it <em>committed</em>. The tail answers the writer, and its <Ack>acknowledgement</Ack> also
        travels back to the head. Each <Read>read</Read> goes to the tail, because the tail holds only
        committed values.
      </p>
      <ChainFigure scenarios={PLAIN_CHAIN_REPLICATION_SCENARIOS} />
      <p class="aside">
        Our data is a single letter. Every figure runs the code of a real key-value store, on a simulated
        network and in slow motion.
      </p>
    </section>
    <section>
      <h2>The tail does all the work</h2>
      <p>
        Most applications <Read>read</Read> far more often than they write. We pay for three servers, but only
        one of them answers. Here, a server can answer about 300 reads a second.
      </p>
      <LoadFigure loads={TAIL_BOTTLENECK_LOADS} />
    </section>
  </>
)

const ReadSections = () => (
  <>
    <section>
      <h2>Clean and dirty</h2>
      <p>
        CRAQ, <em>Chain Replication with Apportioned Queries</em>, shares out the reads: every server answers
        them. A server marks a new value as <Dirty>dirty</Dirty>, and keeps the old one beside it. When the{' '}
        <Ack>acknowledgement</Ack> passes, the server knows that the new value is committed. It marks that
        value as <Clean>clean</Clean>, and drops the old one.
      </p>
      <p>
        A server that has only a <Clean>clean</Clean> value answers at once. A server that has a{' '}
        <Dirty>dirty</Dirty> one first <Query>asks the tail</Query> which of its values is committed, and
        answers with that one.
      </p>
      <ChainFigure scenarios={CLEAN_AND_DIRTY_SCENARIOS} layers={{ dirty: true }} />
      <p>
        If writes are rare, values are clean most of the time. So three servers answer three times as many
        reads.
      </p>
    </section>
    <section>
      <h2>The wrong answer</h2>
      <p>
        The three servers should behave like a single one: after a write is done, or after anybody has read
        its value, no later read may return the older value. This promise is called <em>linearizability</em>.
      </p>
      <p>
        Could a server skip the question to the tail? It has two values to choose from, the{' '}
        <Dirty>dirty</Dirty> one and the <Clean>clean</Clean> one. Try both: each goes wrong when a different
        link is slow.
      </p>
      <ChainFigure scenarios={INCORRECT_READ_SCENARIOS} layers={{ dirty: true }} />
      <p>
        In both cases the head holds the same two values. It cannot see whether B is still on its way or
        already committed. The tail always knows, because a value is committed when it arrives there.
      </p>
    </section>
  </>
)

const GainSection = () => (
  <section>
    <h2>More writes, less gain</h2>
    <p>
      CRAQ also saves time, because a reader can ask the nearest server. Here, a message takes{' '}
      {GAIN_DELAYS_MS.head}&nbsp;ms to the head, and {GAIN_DELAYS_MS.tail}&nbsp;ms to the tail, which is in
      another city. In a plain chain, every <Read>read</Read> travels to the tail. In CRAQ, the head{' '}
      <Query>asks the tail</Query> only while its value is <Dirty>dirty</Dirty>. Move the slider to{' '}
      <Write>write</Write> the value more often, and to trace the curve of CRAQ’s gain.
    </p>
    <GainFigure />
    <p>
      This is CRAQ’s central trade: the more often a value is written, the less its reads gain. A real store
      has many values, and each is clean or dirty by itself. So CRAQ suits data whose popular values are
      seldom written.
    </p>
  </section>
)

const FailureSections = () => (
  <>
    <section>
      <h2>A server dies</h2>
      <p>
        A <Write>write</Write> needs every server, so one dead server stops all writes. A separate service,
        the <em>coordinator</em>, watches the servers. It removes a silent one, and tells the others about the
        shorter chain. No committed value is lost, because every server had it.
      </p>
      <ChainFigure scenarios={DEAD_MEMBER_SCENARIOS} layers={{ dirty: true, coordinators: 'one' }} />
    </section>
    <section>
      <h2>A server only seems dead</h2>
      <p>
        A silent server may be alive behind a broken link. After it is removed, it gets no more writes. So its
        old value stays <Clean>clean</Clean> for ever, and a reader may still reach it.
      </p>
      <p>
        The cure is a <Lease>lease</Lease>: the permission to answer reads for a short time. A server has to
        renew it with the coordinator again and again. The coordinator waits until the lease has ended before
        it removes a server. Each of the two measures that time on its own clock. The clocks need not show the
        same time, but they must run at nearly the same speed.
      </p>
      <ChainFigure
        scenarios={REMOVED_MEMBER_LEASE_SCENARIOS}
        layers={{ dirty: true, coordinators: 'one', leases: true }}
      />
    </section>
  </>
)

const MirrorSection = () => (
  <section>
    <h2>One more copy, inside the application</h2>
    <p>
      The same rules let the reader keep a copy in its own memory, which we call a <em>mirror</em>. It gets a{' '}
      <Lease>lease</Lease> from the head, and answers by itself while its value is <Clean>clean</Clean>.
      Before a write, the head <Query>warns</Query> the mirror, which marks its value as <Dirty>dirty</Dirty>.
    </p>
    <ChainFigure scenarios={MIRROR_SCENARIOS} layers={{ dirty: true }} />
    <p>
      So most reads need no network, and none is stale. The writer pays: it waits for every mirror, and for a
      dead one until its lease has ended.
    </p>
  </section>
)

const QuorumSection = () => (
  <section>
    <h2>Against a quorum</h2>
    <p>
      Many replicated stores use a <em>quorum</em> instead, for example by a set of rules (a protocol) called
      Raft. One server, the <em>leader</em>, sends each <Write>write</Write> to its <em>followers</em>, and
      waits only for a majority: two servers of three, itself included. Any two majorities share a server, but
      that alone is not enough: in Raft, a server can become the leader only if it has every committed write.
      Usually the leader also answers all <Read>reads</Read>. Both protocols get the same requests here. Guess
      the winner first.
    </p>
    <LoadFigure loads={CRAQ_VERSUS_RAFT_LOADS} />
    <details>
      <summary>The result (guess first)</summary>
      <p>A chain suits many reads on healthy servers, and a quorum suits writes that must not wait.</p>
    </details>
    <p>
      Raft can share its reads, too, but then its followers have to ask the leader before they answer.{' '}
      <a href="#15/reads">The full race</a> shows that, and <a href="#15/map">the map</a> estimates the winner
      for your own regions and workload.
    </p>
  </section>
)

/** Shows the interactive cluster. It starts when the visitor has scrolled near it. */
function YourTurnSection() {
  const page = usePageStore()
  const { element, isNearViewport } = useVisibility()
  useRedrawOnPageChange(page)
  const { board, loading } = page.player
  useEffect(() => {
    if (isNearViewport && board === null && !loading) void openBoard(page)
  }, [isNearViewport, board, loading])
  return (
    <section>
      <h2>Your turn</h2>
      <p>
        This chain is not recorded. <Write>Write</Write> a value, <Read>read</Read> at any server, hold a
        message back, or kill a server. A checker says at once whether all that the clients saw is
        linearizable. The quorum here is ABD, a protocol without a leader, in which a read asks a majority,
        too.
      </p>
      <figure class="touchable" ref={element}>
        <TouchFigure isInColumn />
      </figure>
    </section>
  )
}

const QUESTIONS_AND_ANSWERS = [
  [
    'The head holds a clean A and a dirty B. The tail has committed B already. What does a read at the head return?',
    'B. The head asks the tail, which says that B is committed. If B had not reached the tail, the answer would be A.',
  ],
  [
    'Why must a removed server stop answering, although its value is clean?',
    'It gets no more writes, so its value may be old. Its lease ends before the chain goes on without it.',
  ],
  [
    'When does a quorum beat a chain?',
    'When one server is slow, for example. A quorum waits for a majority, and a chain waits for every server.',
  ],
] as const

const QuestionsSection = () => (
  <section>
    <h2>Check yourself</h2>
    {QUESTIONS_AND_ANSWERS.map(([question, answer]) => (
      <details key={question}>
        <summary>{question}</summary>
        <p>{answer}</p>
      </details>
    ))}
  </section>
)

const NextStepsSection = () => (
  <section>
    <h2>Where to go next</h2>
    <ul class="next-steps">
      <li>
        <a href="#contents">The course</a> goes on to power cuts, new servers, and how the coordinator
        survives its own failures.
      </li>
      <li>
        <LinkWithRun place="board">The board</LinkWithRun> can show every message and every log of the chain
        above, and lets you go back in time.
      </li>
      <li>
        <a href="#labs">The labs</a> let you write a server of the chain yourself, in any language. A grader
        finds its mistakes.
      </li>
      <li>
        <a href="#store">The store</a> is the code that has run in these figures. One command starts it on
        your machine.
      </li>
    </ul>
    <p class="aside">
      Chain replication is by van Renesse and Schneider (2004), and CRAQ by Terrace and Freedman (2009).
    </p>
  </section>
)
