/**
 * The interactive figure at the end of the essay and on the board. It shows a simulated cluster that runs the
 * real code. The visitor can send requests, hold messages and crash servers.
 */
import { isLeaderless } from '../../../../../protocol/replication.ts'
import type { VisitorAction } from '../../board/action.ts'
import type { Board } from '../../board/board.ts'
import type { SimulatedClusterView } from '../../board/view.ts'
import { ALL_LAYERS, type Layers } from '../../drawing/cluster-picture.ts'
import type { Heights } from '../../drawing/layout.ts'
import type { Control, Item, Machine, Message } from '../../drawing/picture.ts'
import { CLIENT_TITLES, READING_CLIENT_NAME, WRITING_CLIENT_NAME } from '../../essay/scenarios.ts'
import { CHALLENGES, checkChallenge } from '../../touch/challenges.ts'
import { initialRun } from '../../touch/initial-run.ts'
import { describeSituation, isCutOff, isVisitorHoldingMessage } from '../../touch/situation.ts'
import { isPhone } from '../figure/figure.tsx'
import { RunFigure } from '../figure/run-figure.tsx'
import { openBoard } from '../guide/navigation.ts'
import { VerdictLine } from '../panels/verdict.tsx'
import { ChallengeTask, WhyUnsolved } from '../parts/challenge-task.tsx'
import { usePageStore } from '../run/page-store.ts'
import type { SimulationPlayer } from '../run/simulation-player.ts'
import { RuleComparisonPanel } from '../what-if/rule-comparison.tsx'
import { RuleMenu } from '../what-if/rule-menu.tsx'

const CHAIN_LAYERS: Layers = { names: true, dirty: true, leases: true, coordinators: 'one' }
const QUORUM_LAYERS: Layers = { names: true, versions: true }
/** A client's box has room for three operations, so that the figure does not grow while it is used. */
const HEIGHTS: Heights = { server: 0, coordinator: 0, client: 76, logRows: 0 }

/** In the essay's column, the wide layout is used only for exactly this many servers, which fill its row. */
const WIDE_ROW_SERVER_COUNT = 4

/** Each write of the visitor has the next letter as its value. */
const WRITTEN_VALUES = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ'

/**
 * @param props.isInColumn - whether the figure stands in the essay's column.
 * @param props.isDetailed - whether it shows all layers, the coordinators' messages and the clients' names.
 */
export function TouchFigure({ isInColumn = false, isDetailed = false }) {
  const page = usePageStore()
  const { player, state } = page
  const { board, run } = player
  const { challenge } = state
  if (board === null || run === null || run.script.length > 0)
    return <p class="loading">The servers start…</p>
  const { options, view, verdict } = board
  // The page calls every protocol without a leader a quorum.
  const leaderless = isLeaderless(options.replication)
  const restart = () =>
    void openBoard(page, { ...initialRun(options), comparedRule: run.comparedRule }, challenge)
  const progress = challenge === null || player.loading ? null : checkChallenge(challenge, board)
  const titles = isDetailed ? {} : CLIENT_TITLES
  const basicLayers = leaderless ? QUORUM_LAYERS : CHAIN_LAYERS
  return (
    <div class="touch" aria-busy={player.loading}>
      <div class="pills">
        <button type="button" aria-pressed={!leaderless} onClick={() => void openBoard(page)}>
          Chain
        </button>
        <button
          type="button"
          aria-pressed={leaderless}
          onClick={() => void openBoard(page, initialRun({ replication: 'abd' }))}
        >
          Quorum
        </button>
        <RuleMenu run={run} />
      </div>
      {challenge !== null && (
        <ChallengeTask key={challenge.id} challenge={challenge} isSolved={progress?.isSolved === true} />
      )}
      <Toolbar board={board} onRestart={restart} />
      <div class="scene">
        <RunFigure
          label={leaderless ? 'A quorum that you can touch' : 'A chain that you can touch'}
          layers={isDetailed ? ALL_LAYERS : basicLayers}
          isNarrow={isPhone() || (isInColumn && view.servers.length !== WIDE_ROW_SERVER_COUNT)}
          heights={HEIGHTS}
          chain={state.chain}
          showsCoordinatorMessages={isDetailed}
          {...(!isDetailed && { titles: CLIENT_TITLES })}
          withControls={(machine, shownView) => withServerControls(machine, shownView, player)}
          messageControl={(message) => holdOrReleaseControl(message, player)}
        />
      </div>
      <VerdictLine verdict={verdict} clients={view.clients} titles={titles} />
      <WhyUnsolved reason={progress?.whyUnsolved ?? null} />
      <Situation board={board} isDetailed={isDetailed} />
      {run.comparedRule !== null && <RuleComparisonPanel run={run} rule={run.comparedRule} titles={titles} />}
      <div class="pills challenges">
        <span>Challenges</span>
        {CHALLENGES.map((each) => (
          <button
            key={each.title}
            type="button"
            aria-pressed={each === challenge}
            onClick={() => void openBoard(page, initialRun({ mutant: each.mutant }), each)}
          >
            {each.title}
          </button>
        ))}
      </div>
    </div>
  )
}

function Toolbar({ board, onRestart }: { readonly board: Board; readonly onRestart: () => void }) {
  const { player } = usePageStore()
  const writes = board.actions.filter(
    ({ atMs, action }) => atMs <= player.nowMs && action.type === 'client' && action.op.type === 'put',
  )
  const value = WRITTEN_VALUES.charAt(writes.length % WRITTEN_VALUES.length)
  const write = { type: 'client', client: WRITING_CLIENT_NAME, op: { type: 'put', key: 'x', value } } as const
  const addServer = () =>
    isLeaderless(board.options.replication)
      ? player.fail(
          'ABD cannot add a server: its members never change. Only a chain has a coordinator that replaces them.',
        )
      : player.actAndPlay({ type: 'add-server' })
  return (
    <div class="pills">
      <button type="button" class="primary" onClick={() => void player.actAndPlay(write)}>
        Write {value}
      </button>
      <button
        type="button"
        class="pause-touch"
        onClick={() => (player.isPausedByVisitor ? player.playAtPace() : player.pauseByVisitor())}
      >
        {player.isPausedByVisitor ? 'Go on' : 'Pause'}
      </button>
      <button type="button" onClick={addServer}>
        Add a server
      </button>
      <button type="button" onClick={onRestart}>
        Start again
      </button>
    </div>
  )
}

/** Says what the cluster waits for, and what the visitor can do. */
function Situation({ board, isDetailed }: { readonly board: Board; readonly isDetailed: boolean }) {
  const { player, state } = usePageStore()
  const { view, options } = board
  const actOnHeldMessages = (verb: 'deliver' | 'drop') => {
    for (const { name, held } of view.messages)
      if (held === 'visitor') void player.actAndPlay({ type: 'message', message: name, do: verb })
  }
  const instructions = `Press a server to read there, or a message to ${isDetailed ? 'look into' : 'hold'} it.`
  // The essay has no notice above its figures, so an error takes the place of this text there.
  const essayError = state.route.type === 'essay' ? player.error : null
  return (
    <p class="situation" aria-live="polite">
      {essayError ??
        (isVisitorHoldingMessage(view) ? (
          <>
            You hold a message, and all that follows it on its link. You can still read and write.{' '}
            <button type="button" class="link" onClick={() => actOnHeldMessages('deliver')}>
              Let it go
            </button>
            {' or '}
            <button type="button" class="link" onClick={() => actOnHeldMessages('drop')}>
              lose it
            </button>
            . Its sender will notice a loss, and send it again.
          </>
        ) : (
          <>
            {describeSituation(view, options)} <b>{instructions}</b>
          </>
        ))}
    </p>
  )
}

/** Adds fault buttons to a server's box, and makes a press on the box read the key at that server. */
function withServerControls(machine: Machine, view: SimulatedClusterView, player: SimulationPlayer): Machine {
  const server = view.servers.find(({ name }) => name === machine.name)
  if (server === undefined) return machine
  const { name: node, state } = server
  const button = (text: string, action: VisitorAction): Item => ({
    type: 'button',
    text,
    tone: 'soft',
    control: { label: `${text} ${node}`, press: () => void player.actAndPlay(action) },
  })
  const networkButton = isCutOff(view, node)
    ? button('reconnect', { type: 'rejoin', node })
    : button('cut off', { type: 'isolate', node })
  const buttons =
    state === 'crashed'
      ? [button('restart', { type: 'restart', node })]
      : [button('kill', { type: 'crash', node }), networkButton]
  const client = view.clients.length > 1 ? READING_CLIENT_NAME : WRITING_CLIENT_NAME
  const press = () =>
    void player.actAndPlay({ type: 'client', client, op: { type: 'get', key: 'x', at: node } })
  return { ...machine, rows: [...machine.rows, buttons], control: { label: `read at ${node}`, press } }
}

const holdOrReleaseControl = ({ id, hint, isHeld }: Message, player: SimulationPlayer): Control => ({
  label: `${isHeld ? 'let go' : 'hold'} ${hint}`,
  press: () => {
    const message = player.view?.messages.find((each) => each.id === id)?.name
    if (message !== undefined)
      void player.actAndPlay({ type: 'message', message, do: isHeld ? 'deliver' : 'hold' })
  },
})
