/** Shows Raft servers that the reader drives. */
import { useState } from 'preact/hooks'
import { framePicture } from '../../drawing/frame-picture.ts'
import type { Layout } from '../../drawing/layout.ts'
import type { Control } from '../../drawing/picture.ts'
import type { LiveRaftAction, LiveRaftStep } from '../../raft-board/live-raft-cluster.ts'
import { LIVE_STEPS_MAX, LiveRaftRun } from '../../raft-board/live-raft-run.ts'
import type { LiveRaftSetup } from '../../raft-board/live-setups.ts'
import { Figure } from '../figure/figure.tsx'
import { prefersReducedMotion, useAnimationFrames } from '../parts/animation.ts'
import { ChallengeTask } from '../parts/challenge-task.tsx'
import { Checkbox } from '../parts/checkbox.tsx'
import { LiveRaftMenu, type MenuSubject } from './live-raft-menu.tsx'
import { NarrationBar } from './narration-bar.tsx'

/** During playback, a step takes `STEP_MS`, plus `CHARACTER_MS` for each character of its caption. */
const STEP_MS = 600
const CHARACTER_MS = 25
/** While playback is paused, each message is drawn at this share of its way. */
const RESTING_SHARE = 0.4

export function LiveRaft({ setup, title }: { readonly setup: LiveRaftSetup; readonly title: string }) {
  const { challenge } = setup
  const [run, setRun] = useState(() => new LiveRaftRun(setup))
  const [wantsToPlay, setWantsToPlay] = useState(challenge === undefined && !prefersReducedMotion())
  // `run` changes in place. Setting a new object here redraws the figure, even if `share` stays the same.
  const [{ share }, setMotion] = useState({ share: RESTING_SHARE })
  const [menuSubject, setMenuSubject] = useState<MenuSubject | null>(null)
  const [showsNextIndex, setShowsNextIndex] = useState(false)
  const { step, at, canGoForward, isFull } = run
  const { frame, leader } = step
  const isPlaying = wantsToPlay && canGoForward
  const togglePlaying = () => setWantsToPlay(!isPlaying)
  const showCurrentStep = () => {
    setMenuSubject(null)
    setMotion({ share: RESTING_SHARE })
  }
  const perform = (action: LiveRaftAction) => {
    run.perform(action)
    showCurrentStep()
  }
  const go = (to: number) => {
    setWantsToPlay(false)
    if (to < at) run.goBack()
    else run.goForward()
    showCurrentStep()
  }
  const restart = () => {
    setRun(new LiveRaftRun(setup))
    showCurrentStep()
    if (challenge !== undefined) setWantsToPlay(false)
  }
  useAnimationFrames(isPlaying && menuSubject === null, (realMs) => {
    const next = share + realMs / (STEP_MS + CHARACTER_MS * frame.caption.length)
    if (next >= 1) run.goForward()
    setMotion({ share: next >= 1 ? 0 : next })
  })

  const menuControl = (label: string, subject: MenuSubject): Control => {
    const isOn = menuSubject?.from === subject.from && menuSubject.to === subject.to
    return { label, isOn, isDisabled: isFull, press: () => setMenuSubject(isOn ? null : subject) }
  }
  // A step without messages animates the timers. While playback is paused, show them at the step's start.
  const picture = framePicture({ ...frame, showsNextIndex }, isPlaying || frame.arrows.length > 0 ? share : 0)
  const machines = picture.machines.map((machine) => ({
    ...machine,
    control: menuControl(`choose ${machine.name}`, { from: machine.name, to: null }),
  }))
  const messages = picture.messages.map((message, i) => {
    const { from, to } = message
    return { ...message, control: menuControl(`${from} to ${to}: ${frame.arrows[i]?.label}`, { from, to }) }
  })
  const renderMenu = (layout: Layout) =>
    menuSubject !== null && (
      <LiveRaftMenu
        key={`${menuSubject.from} ${menuSubject.to}`}
        subject={menuSubject}
        frame={frame}
        layout={layout}
        onChoose={perform}
        onClose={() => setMenuSubject(null)}
      />
    )
  return (
    <section class="stage live-raft">
      <Task challenge={challenge} step={step} isFull={isFull} />
      <div class="scene">
        <Figure picture={{ ...picture, machines, messages }} label={title} renderOverlay={renderMenu} />
      </div>
      <div class="pills">
        {challenge === undefined && (
          <button
            type="button"
            disabled={leader === null || isFull}
            onClick={() => leader !== null && perform({ type: 'submit', server: leader })}
          >
            Submit a command
          </button>
        )}
        <button type="button" disabled={!canGoForward} onClick={togglePlaying}>
          {isPlaying ? 'Pause' : 'Go on'}
        </button>
        <button type="button" onClick={restart}>
          Start again
        </button>
        <Checkbox text="Show nextIndex" on={showsNextIndex} onChange={setShowsNextIndex} />
      </div>
      <NarrationBar isOpenEnded at={at} count={at + (canGoForward ? 2 : 1)} onGo={go} onPlay={togglePlaying}>
        <span class="what-happened">
          {step.sentences.map((sentence) => (
            <span key={sentence}>{sentence} </span>
          ))}
        </span>
        {step.rules.map(({ text, cites }) => (
          <span key={text} class="rule">
            {text} <cite>({cites})</cite>
          </span>
        ))}
      </NarrationBar>
    </section>
  )
}

/** Says what the reader can do, or why nothing is left to do. */
function Task(props: {
  readonly challenge: LiveRaftSetup['challenge']
  readonly step: LiveRaftStep
  readonly isFull: boolean
}) {
  const { challenge, step, isFull } = props
  const obstacle = isFull
    ? `A run ends after ${LIVE_STEPS_MAX} steps. Go back, or start again.`
    : step.failure
  if (obstacle !== null)
    return (
      <p class="task is-bad" role="status">
        {obstacle}
      </p>
    )
  if (challenge !== undefined) return <ChallengeTask challenge={challenge} isSolved={step.isSolved} />
  return (
    <p class="task">Press a server to stop it, cut a link or end its timer. Press a message to drop it.</p>
  )
}
