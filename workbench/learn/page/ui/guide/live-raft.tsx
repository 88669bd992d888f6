/** Shows Raft servers that the reader drives. */
import { useState } from 'preact/hooks'
import { framePicture } from '../../drawing/frame-picture.ts'
import type { Layout } from '../../drawing/layout.ts'
import type { Machine } from '../../drawing/picture.ts'
import { LiveRaftEnsemble, type LiveRaftSetup } from '../../raft-board/live-ensemble.ts'
import type { ScriptedRaftCluster } from '../../raft-board/scripted-raft-cluster.ts'
import type { SlideshowFrame } from '../../slideshow/frame.ts'
import { Figure, Popover } from '../figure/figure.tsx'
import { prefersReducedMotion, useAnimationFrames } from '../parts/use-frames.ts'
import { NarrationBar } from './narration-bar.tsx'

type Change = (cluster: ScriptedRaftCluster) => void

/** The real time of one step. While time stands still, the messages rest at this share of their way. */
const STEP_MS = 800
const RESTS_AT = 0.4

const submitAt = (id: string) => (cluster: ScriptedRaftCluster) => cluster.propose(id, 'a command')

export function LiveRaft({ setup, title }: { readonly setup: LiveRaftSetup; readonly title: string }) {
  const { challenge } = setup
  const [ensemble, setEnsemble] = useState(() => new LiveRaftEnsemble(setup))
  const [isPlaying, setPlaying] = useState(challenge === undefined && !prefersReducedMotion())
  // Each change sets a new object, so the figure is drawn again.
  const [{ share }, setMotion] = useState({ share: RESTS_AT })
  const [menu, setMenu] = useState<string | null>(null)
  const [showsHint, setShowsHint] = useState(false)
  const act = (change: Change, next = share) => {
    ensemble.act(change)
    setMotion({ share: next })
  }
  useAnimationFrames(isPlaying && menu === null, (realMs) => {
    const next = share + realMs / STEP_MS
    if (next < 1) setMotion({ share: next })
    else act((cluster) => cluster.advance(), 0)
  })
  const step = () => {
    setPlaying(false)
    act((cluster) => cluster.advance(), RESTS_AT)
  }
  const restart = () => {
    setEnsemble(new LiveRaftEnsemble(setup))
    setMenu(null)
    if (challenge !== undefined) setPlaying(false)
  }
  const { frame, leader } = ensemble
  const picture = framePicture(frame, share)
  const withMenu = (machine: Machine): Machine => {
    const { name } = machine
    const press = () => setMenu(menu === name ? null : name)
    return { ...machine, control: { label: `choose ${name}`, isOn: menu === name, press } }
  }
  const choose = (change: Change) => {
    setMenu(null)
    act(change)
  }
  const over = (layout: Layout) => {
    const box = layout.boxes.get(menu ?? '')
    if (menu === null || box === undefined) return null
    return (
      <Popover
        class="menu-panel"
        label={`actions of ${menu}`}
        at={{ x: box.x, y: box.y + 20 }}
        layout={layout}
      >
        {choicesFor(menu, frame).map(([text, change]) => (
          <button key={text} type="button" class="choice" onClick={() => choose(change)}>
            {text}
          </button>
        ))}
      </Popover>
    )
  }
  const isOpen = challenge !== undefined && frame.tone === 'plain'
  return (
    <section class="stage live-raft">
      <div class="scene">
        <Figure
          picture={{ ...picture, machines: picture.machines.map(withMenu) }}
          label={title}
          over={over}
        />
      </div>
      <div class="pills">
        <button type="button" disabled={leader === null} onClick={() => act(submitAt(leader ?? ''))}>
          Submit a command
        </button>
        <button type="button" onClick={() => setPlaying(!isPlaying)}>
          {isPlaying ? 'Pause' : 'Go on'}
        </button>
        <button type="button" onClick={step}>
          Step
        </button>
        <button type="button" onClick={restart}>
          Start again
        </button>
      </div>
      <NarrationBar tone={frame.tone} onPlay={() => setPlaying(!isPlaying)}>
        {isOpen && showsHint ? challenge.hint : frame.caption}{' '}
        {isOpen && (
          <button type="button" class="link" onClick={() => setShowsHint(!showsHint)}>
            {showsHint ? 'Show the task' : 'Show a hint'}
          </button>
        )}
      </NarrationBar>
    </section>
  )
}

function choicesFor(id: string, { nodes, links }: SlideshowFrame): (readonly [string, Change])[] {
  const { state, role } = nodes.find((node) => node.id === id) ?? {}
  if (state === 'down') return [[`Start ${id}`, (cluster) => cluster.restart(id)]]
  const isCut = (other: string) =>
    links.some(({ from, to }) => [from, to].includes(id) && [from, to].includes(other))
  const linkChoice = (other: string): readonly [string, Change] =>
    isCut(other)
      ? [`Mend the link to ${other}`, (cluster) => cluster.mend(id, other)]
      : [`Cut the link to ${other}`, (cluster) => cluster.cut(id, other)]
  return [
    [`Stop ${id}`, (cluster) => cluster.crash(id)],
    role === 'leader'
      ? ['Submit a command here', submitAt(id)]
      : ['Let its timer run out', (cluster) => cluster.timeOut(id)],
    ...nodes.filter((node) => node.id !== id).map((node) => linkChoice(node.id)),
  ]
}
