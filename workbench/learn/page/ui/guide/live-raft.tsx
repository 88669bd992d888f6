/** Shows a Raft cluster that runs step by step. The visitor can stop servers, cut links and drop messages. */
import { useState } from 'preact/hooks'
import { framePicture } from '../../drawing/frame-picture.ts'
import type { Layout } from '../../drawing/layout.ts'
import type { Control } from '../../drawing/picture.ts'
import type { LiveRaftAction, LiveRaftStep } from '../../raft-board/live-raft-cluster.ts'
import { LIVE_STEPS_MAX, LiveRaftRun } from '../../raft-board/live-raft-run.ts'
import type { LiveRaftSetup } from '../../raft-board/live-setups.ts'
import { Figure } from '../figure/figure.tsx'
import { prefersReducedMotion, useAnimationFrames } from '../parts/animation.ts'
import { ChallengeTask, WhyUnsolved } from '../parts/challenge-task.tsx'
import { Checkbox } from '../parts/checkbox.tsx'
import { usePageStore } from '../run/page-store.ts'
import { useAddressedRun } from '../run/use-addressed-run.ts'
import { LiveRaftMenu, type MenuSubject, menuLabelOf } from './live-raft-menu.tsx'
import { NarrationBar } from './narration-bar.tsx'

/** During playback, a step takes `STEP_MS`, plus `CHARACTER_MS` for each character of its caption. */
const STEP_MS = 600
const CHARACTER_MS = 25
/** After the visitor steps or acts, the new step is shown at this progress, with its messages under way. */
const PAUSED_PROGRESS = 0.4

export function LiveRaft({ setup, title }: { readonly setup: LiveRaftSetup; readonly title: string }) {
  const { challenge } = setup
  const page = usePageStore()
  const [{ run, showsNextIndex }, setState] = useAddressedRun(
    (record) => ({ run: LiveRaftRun.fromRecord(setup, record), showsNextIndex: 'nextIndex' in record.setup }),
    (state) => ({ ...state.run.toRecord(), setup: state.showsNextIndex ? { nextIndex: 'true' } : {} }),
  )
  const setRun = (next: LiveRaftRun) => setState({ run: next, showsNextIndex })
  // The run that is playing. Only a new one plays by itself, so the run of an address stays at its moment.
  const [playedRun, setPlayedRun] = useState(
    challenge === undefined && !prefersReducedMotion() && page.state.changes === '' ? run : null,
  )
  const wantsToPlay = playedRun === run
  // `progress` is the part of the step's animation that has been played, from 0 to 1. It is wrapped in an
  // object because `run` changes in place: a new object redraws the figure even if `progress` stays the same.
  const [{ progress }, setAnimation] = useState({ progress: PAUSED_PROGRESS })
  const [menuSubject, setMenuSubject] = useState<MenuSubject | null>(null)
  const { step, stepIndex, canGoForward, isFull } = run
  const { frame, leader } = step
  const isPlaying = wantsToPlay && canGoForward
  const togglePlaying = () => setPlayedRun(isPlaying ? null : run)
  const showCurrentStep = (shown = run) => {
    setRun(shown)
    setMenuSubject(null)
    setAnimation({ progress: PAUSED_PROGRESS })
  }
  const perform = (action: LiveRaftAction) => {
    run.perform(action)
    showCurrentStep()
  }
  // The narration bar only ever asks for the previous or the next step.
  const go = (to: number) => {
    setPlayedRun(null)
    if (to < stepIndex) run.goBack()
    else run.goForward()
    showCurrentStep()
  }
  const restart = () => {
    const next = new LiveRaftRun(setup)
    page.keepRunInHistory()
    showCurrentStep(next)
    setPlayedRun(wantsToPlay && challenge === undefined ? next : null)
  }
  useAnimationFrames(isPlaying && menuSubject === null, (realMs) => {
    const next = progress + realMs / (STEP_MS + CHARACTER_MS * frame.caption.length)
    if (next >= 1) {
      run.goForward()
      setRun(run)
    }
    setAnimation({ progress: next >= 1 ? 0 : next })
  })

  const menuControl = (label: string, subject: MenuSubject): Control => {
    const isOn = menuSubject !== null && menuLabelOf(menuSubject) === menuLabelOf(subject)
    return { label, isOn, isDisabled: isFull, press: () => setMenuSubject(isOn ? null : subject) }
  }
  // A step without messages animates the timers. While playback is paused, show them at the step's start.
  const picture = framePicture(
    { ...frame, showsNextIndex },
    isPlaying || frame.arrows.length > 0 ? progress : 0,
  )
  const machines = picture.machines.map((machine) => ({
    ...machine,
    control: menuControl(`choose ${machine.name}`, { type: 'server', server: machine.name }),
  }))
  const messages = picture.messages.map((message, i) => {
    const { from, to } = message
    const label = `${from} to ${to}: ${frame.arrows[i]?.label}`
    return { ...message, control: menuControl(label, { type: 'messages', from, to }) }
  })
  const lastKnownStepIndex = canGoForward ? stepIndex + 1 : stepIndex
  const renderMenu = (layout: Layout) =>
    menuSubject !== null && (
      <LiveRaftMenu
        key={menuLabelOf(menuSubject)}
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
        <Checkbox
          text="Show nextIndex"
          on={showsNextIndex}
          onChange={(on) => setState({ run, showsNextIndex: on })}
        />
      </div>
      <NarrationBar
        isOpenEnded
        at={stepIndex}
        count={lastKnownStepIndex + 1}
        onGo={go}
        onTogglePlaying={togglePlaying}
      >
        <WhyUnsolved reason={step.failure === null ? step.whyUnsolved : null} />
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

/** Says what the visitor can do, or else that the run is at its step limit or the challenge has failed. */
function Task(props: {
  readonly challenge: LiveRaftSetup['challenge']
  readonly step: LiveRaftStep
  readonly isFull: boolean
}) {
  const { challenge, step, isFull } = props
  const problem = isFull ? `A run ends after ${LIVE_STEPS_MAX} steps. Go back, or start again.` : step.failure
  if (problem !== null)
    return (
      <p class="task is-bad" role="status">
        {problem}
      </p>
    )
  if (challenge !== undefined) return <ChallengeTask challenge={challenge} isSolved={step.isSolved} />
  return (
    <p class="task">Press a server to stop it, cut a link or expire its timer. Press a message to drop it.</p>
  )
}
