/** Shows Raft servers that the reader drives. */
import { useState } from 'preact/hooks'
import { framePicture } from '../../drawing/frame-picture.ts'
import type { Layout } from '../../drawing/layout.ts'
import type { Machine } from '../../drawing/picture.ts'
import { LiveRaftCluster, type LiveRaftSetup } from '../../raft-board/live-raft-cluster.ts'
import type { ScriptedRaftCluster } from '../../raft-board/scripted-raft-cluster.ts'
import type { SlideshowFrame } from '../../slideshow/frame.ts'
import { Figure, Popover } from '../figure/figure.tsx'
import { prefersReducedMotion, useAnimationFrames } from '../parts/animation.ts'
import { NarrationBar } from './narration-bar.tsx'

type Change = (cluster: ScriptedRaftCluster) => void

/** The real time of one step. While time stands still, the messages rest at this share of their way. */
const STEP_MS = 800
const RESTING_SHARE = 0.4

const submitAt = (id: string) => (cluster: ScriptedRaftCluster) => cluster.propose(id, 'a command')

export function LiveRaft({ setup, title }: { readonly setup: LiveRaftSetup; readonly title: string }) {
  const { challenge } = setup
  const [liveCluster, setLiveCluster] = useState(() => new LiveRaftCluster(setup))
  const [isPlaying, setPlaying] = useState(challenge === undefined && !prefersReducedMotion())
  // Each change sets a new object, so the figure is drawn again.
  const [{ share }, setMotion] = useState({ share: RESTING_SHARE })
  const [menuServer, setMenuServer] = useState<string | null>(null)
  const [showsHint, setShowsHint] = useState(false)
  const act = (change: Change, next = share) => {
    liveCluster.act(change)
    setMotion({ share: next })
  }
  useAnimationFrames(isPlaying && menuServer === null, (realMs) => {
    const next = share + realMs / STEP_MS
    if (next < 1) setMotion({ share: next })
    else act((cluster) => cluster.advance(), 0)
  })
  const step = () => {
    setPlaying(false)
    act((cluster) => cluster.advance(), RESTING_SHARE)
  }
  const restart = () => {
    setLiveCluster(new LiveRaftCluster(setup))
    setMenuServer(null)
    if (challenge !== undefined) setPlaying(false)
  }
  const { frame, leader } = liveCluster
  const picture = framePicture(frame, share)
  const withMenu = (machine: Machine): Machine => {
    const { name } = machine
    const press = () => setMenuServer(menuServer === name ? null : name)
    return { ...machine, control: { label: `choose ${name}`, isOn: menuServer === name, press } }
  }
  const choose = (change: Change) => {
    setMenuServer(null)
    act(change)
  }
  const renderOverlay = (layout: Layout) => {
    const box = layout.boxes.get(menuServer ?? '')
    if (menuServer === null || box === undefined) return null
    return (
      <Popover
        class="menu-panel"
        label={`actions of ${menuServer}`}
        at={{ x: box.x, y: box.y + 20 }}
        layout={layout}
      >
        {choicesFor(menuServer, frame).map(([text, change]) => (
          <button key={text} type="button" class="choice" onClick={() => choose(change)}>
            {text}
          </button>
        ))}
      </Popover>
    )
  }
  const isUnsolved = challenge !== undefined && frame.tone === 'plain'
  return (
    <section class="stage live-raft">
      <div class="scene">
        <Figure
          picture={{ ...picture, machines: picture.machines.map(withMenu) }}
          label={title}
          renderOverlay={renderOverlay}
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
        {isUnsolved && showsHint ? challenge.hint : frame.caption}{' '}
        {isUnsolved && (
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
      ? [`Mend the link to ${other}`, (cluster) => cluster.healLink(id, other)]
      : [`Cut the link to ${other}`, (cluster) => cluster.cut(id, other)]
  return [
    [`Stop ${id}`, (cluster) => cluster.crash(id)],
    role === 'leader'
      ? ['Submit a command here', submitAt(id)]
      : ['Let its timer run out', (cluster) => cluster.timeOut(id)],
    ...nodes.filter((node) => node.id !== id).map((node) => linkChoice(node.id)),
  ]
}
