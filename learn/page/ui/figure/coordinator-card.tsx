import { useContext } from 'preact/hooks'
import type { CoordinatorView, RaftStateView } from '../../board/view.ts'
import { memo } from '../parts/memo.tsx'
import { ProcessCard, type ProcessCardBounds } from './card.tsx'
import { CardSubcomponentsContext } from './card-parts.ts'
import { abbreviateIfCoordinatorName, ProcessFaultNote } from './node-menu.tsx'

const SLOTS_MAX = 9
const SLOT_WIDTH = 19

/** Draws a Raft log as a row of boxes. Each box shows the term of one entry. */
function RaftLog({ raft, width }: { readonly raft: RaftStateView; readonly width: number }) {
  const slots = raft.log.slice(-Math.max(3, Math.min(SLOTS_MAX, Math.floor((width - 50) / SLOT_WIDTH))))
  const first = slots[0]?.index ?? raft.last + 1
  return (
    <div
      class="raft-log"
      role="img"
      aria-label={`log to ${raft.last}, committed to ${raft.commit}; terms ${slots.map(({ term }) => term).join(' ')}`}
    >
      <small class="index">{first}</small>
      {slots.map(({ index, term, text, committed }) => (
        <span
          key={index}
          class={`term-slot ${committed ? 'committed' : 'open'}`}
          title={`${index}: ${text} (term ${term}, ${committed ? 'committed' : 'not committed'})`}
        >
          {term}
        </span>
      ))}
    </div>
  )
}

function votes({ role, votes: granted, votedFor }: RaftStateView): string {
  if (role === 'candidate' || role === 'pre-candidate')
    return `votes: ${granted.map(abbreviateIfCoordinatorName).join(', ') || 'none'}`
  return votedFor === null ? 'has not voted' : `voted for ${abbreviateIfCoordinatorName(votedFor)}`
}

interface CoordinatorCardProps {
  readonly coordinator: CoordinatorView
  readonly at: ProcessCardBounds
}

export const CoordinatorCard = memo(({ coordinator, at }: CoordinatorCardProps) => {
  const { Name, More } = useContext(CardSubcomponentsContext)
  const { raft } = coordinator
  const isSilent = coordinator.state === 'silent'
  return (
    <ProcessCard
      name={coordinator.name}
      label={`${coordinator.name}, ${raft?.role ?? (isSilent ? 'does not answer' : 'down')}`}
      class={`coordinator ${coordinator.state} ${raft?.role ?? 'down'}`}
      at={at}
    >
      <header>
        <Name node={coordinator} kind="coordinator" />
        {raft !== null && (
          <span class="epoch term" title="Raft's term">
            term {raft.term}
          </span>
        )}
      </header>
      <p class="role">
        <span class="raft-role">
          {raft?.role === 'leader' && <span aria-hidden="true">★ </span>}
          {raft?.role ?? (isSilent ? '' : 'down')}
        </span>
        {coordinator.manages && <em title="it writes the chains' configurations"> manager</em>}
        <ProcessFaultNote node={coordinator} />
      </p>
      {raft !== null && (
        <>
          <RaftLog raft={raft} width={at.width} />
          <p class="votes">
            {votes(raft)} · commit {raft.commit}
          </p>
        </>
      )}
      {More !== null && <More name={coordinator.name} />}
    </ProcessCard>
  )
})
