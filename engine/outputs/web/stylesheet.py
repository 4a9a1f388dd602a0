"""The style sheet of the web interface, for widths from 360 px, in light and dark mode."""

STYLE = """
:root{color-scheme:light dark;--paper:#f4f5f7;--card:#fff;--ink:#171a1f;--soft:#565d68;--line:#dde0e5;--well:#eff1f4;
--broken:#b3261e;--warn:#875200;--ok:#1a6f38;--accent:#1a5bb8;--tone:var(--soft)}
@media(prefers-color-scheme:dark){:root{--paper:#0d1015;--card:#161a21;--ink:#e2e5ea;--soft:#9ba3af;--line:#2a303a;
--well:#0d1015;--broken:#ff8f85;--warn:#f0b75e;--ok:#6fd394;--accent:#82b6ff}}
*{box-sizing:border-box}
[hidden]{display:none!important}
html{-webkit-text-size-adjust:100%;scroll-padding-bottom:12rem}
body{margin:0;background:var(--paper);color:var(--ink);overflow-wrap:anywhere;
font:.9375rem/1.4 system-ui,-apple-system,"Segoe UI",Roboto,"Noto Sans",sans-serif}
.broken,.s1,.s2{--tone:var(--broken)}.warn,.s3{--tone:var(--warn)}.ok{--tone:var(--ok)}.accent{--tone:var(--accent)}
.unknown,.s4{--tone:var(--soft)}
a{color:var(--accent);text-underline-offset:.15em}
:focus-visible{outline:3px solid var(--accent);outline-offset:2px}
header{display:flex;align-items:center;gap:1.5rem;padding:0 max(.25rem,50% - 37.25rem);background:var(--card);
border-bottom:1px solid var(--line)}
header b{display:none}
header nav{display:flex;flex:1}
header a,header button{min-height:2.75rem;padding:.7rem .65rem;border:0;border-radius:0;background:none;color:var(--soft);
font-weight:500;text-decoration:none;white-space:nowrap}
header a[aria-current]{color:var(--ink);box-shadow:inset 0 -2px var(--accent)}
main{display:flex;flex-direction:column;gap:.5rem;max-width:77rem;margin:0 auto;padding:.65rem .65rem 0}
main::after{content:""}
main>div{min-width:0}main>div:empty{display:none}
main>div>*+.card{margin-top:.5rem}
main.narrow{max-width:34rem;padding:2rem 1rem;gap:.8rem}
h1{margin:.2rem 0;font-size:1.2rem;line-height:1.25;font-weight:700}
h1.long{font-size:1.05rem}
h2{margin:0 0 .2rem;color:var(--soft);font-size:.75rem;font-weight:650;letter-spacing:.05em;text-transform:uppercase}
p{margin:0}p+p,p+ul,ul+p,pre+p{margin-top:.3rem}
small,.hint,time,figcaption,dt,th{color:var(--soft);font-size:.8125rem;font-weight:400}
small{display:block}
.lead{font-weight:600}
.meta{display:flex;flex-wrap:wrap;align-items:center;gap:.2rem .45rem;color:var(--soft);font-size:.8125rem}
.card{padding:.55rem .75rem .65rem;border:1px solid var(--line);border-radius:.6rem;background:var(--card)}
.badge{display:inline-block;padding:.05rem .5rem;border-radius:1rem;color:var(--tone);font-size:.8125rem;font-weight:600;
background:color-mix(in srgb,var(--tone) 10%,var(--card))}
span.badge:has(span){white-space:nowrap}
.severity{border-radius:.3rem;background:var(--tone);color:var(--card)}
.banner{padding:.5rem .75rem;border:1px solid var(--tone);border-left-width:5px;border-radius:.5rem;font-weight:600;
background:color-mix(in srgb,var(--tone) 10%,var(--card))}
.banner+*,*+.banner{margin-top:.4rem}
#warning,#offline{position:sticky;top:.3rem;z-index:3}
#warning .banner,#offline{margin:0;background:var(--broken);color:var(--card)}
.stale .card,.stale .figures{filter:grayscale(1)}
.caution{color:var(--warn);font-weight:600}.caution::before{content:"▲ "}
ul,dl,dd,figure{margin:0;padding:0}ul{list-style:none}
.rows>li{padding:.45rem 0}.rows>li+li{border-top:1px solid var(--line)}.rows>li:last-child{padding-bottom:0}
.bullets{padding-left:1.1rem;list-style:disc;font-size:.875rem}
.hops{font-size:.875rem;overflow-wrap:anywhere}
.timeline>li{display:flex;align-items:baseline;gap:.7rem;padding:.2rem 0;font-size:.875rem}
time{flex:none;font-variant-numeric:tabular-nums}
.facts dt{margin-top:.5rem}
pre,code,.log,.output{font:.8125rem/1.4 ui-monospace,"SF Mono",Menlo,Consolas,"DejaVu Sans Mono",monospace}
pre{margin:.3rem 0;padding:.4rem .55rem;border-radius:.4rem;background:var(--well);white-space:pre-wrap;unicode-bidi:isolate}
a.entry{display:block;color:inherit;text-decoration:none}
a.entry:hover b{text-decoration:underline}
a.entry.card{border-left:5px solid var(--tone)}a.entry.card b{display:block;margin:.2rem 0;font-size:1.05rem}
.go{color:var(--accent);font-weight:600}
table{width:100%;border-collapse:collapse;font-variant-numeric:tabular-nums}
th,td{padding:.4rem 0 .4rem .6rem;text-align:right;white-space:nowrap}
th:first-child,td:first-child{padding-left:0;text-align:left;white-space:normal}
td{border-top:1px solid var(--line)}
.figures{display:grid;grid-template-columns:repeat(auto-fit,minmax(6rem,1fr));gap:.5rem;margin-top:.6rem}
.figures div{padding:.5rem .7rem;border:1px solid var(--line);border-radius:.6rem;background:var(--card)}
.figures dd{font-size:1rem;font-weight:650;white-space:nowrap}
.services>li{display:grid;grid-template-columns:repeat(3,1fr);gap:.2rem .8rem;align-items:center}
.services .name{grid-column:1/-1;display:flex;flex-wrap:wrap;justify-content:space-between;gap:0 .5rem}
.services a{font-weight:600}.services .name small{width:100%}
.services .value{font-size:.8125rem;font-variant-numeric:tabular-nums}.value small{font-size:.75rem}
.sites>li{display:grid;grid-template-columns:repeat(3,1fr);gap:.1rem .5rem;align-items:center}
.sites div{display:flex;align-items:center;justify-content:space-between;gap:.5rem}.sites div,.sites li>small{grid-column:1/-1}
.sites p{margin:0;font-size:.8125rem;font-variant-numeric:tabular-nums}.sites p small,.tree small{font-size:.75rem}.tree small{display:inline}
.tree ul{margin-left:.4rem}.tree ul li{position:relative;padding:.25rem 0 0 1rem;border-left:1px solid var(--soft)}
.tree ul li:last-child{border-color:transparent}
.tree ul li::before{content:"";position:absolute;top:0;left:-1px;width:.75rem;height:1rem;border:solid var(--soft);border-width:0 0 1px 1px}
svg{display:block;width:100%}
.spark{height:1.2rem}.plot{height:6rem;overflow:visible}
#primary .plot{height:2.6rem}
figcaption,.axis{display:flex;justify-content:space-between;gap:.8rem}
figure{margin-top:.25rem}figure+figure{margin-top:.7rem}
.axis{color:var(--soft);font-size:.75rem}
.curve{fill:none;stroke:var(--tone);stroke-width:1.75;stroke-linejoin:round;stroke-linecap:round;vector-effect:non-scaling-stroke}
.below{fill:var(--tone);opacity:.14}.bar{fill:var(--tone)}
.grid{stroke:var(--line)}.mark{stroke:var(--ink);stroke-dasharray:3 3;opacity:.6}
svg text{fill:var(--ink);stroke:var(--card);stroke-width:3;paint-order:stroke;font-size:11px}
meter{display:block;width:100%;min-width:2.5rem;height:.5rem}
button,.button{display:inline-block;min-height:2.75rem;padding:.65rem .9rem;border:1px solid var(--soft);border-radius:.5rem;
background:var(--card);color:var(--ink);font:inherit;font-weight:600;text-align:center;text-decoration:none;cursor:pointer}
button.primary{border-color:var(--accent);background:var(--accent);color:var(--card)}
button.danger{border-color:var(--broken);color:var(--broken)}
button:disabled{opacity:.45;cursor:not-allowed}
.buttons{display:flex;overflow-wrap:normal;gap:.5rem;margin:.4rem 0 .2rem}.buttons>*{flex:1 1 auto}.buttons button{padding-inline:.4rem}.buttons form button{width:100%}
summary{padding:.35rem 0;color:var(--accent);font-size:.875rem;cursor:pointer}
fieldset{min-width:0;margin:0;padding:0;border:0}
input,textarea,select{width:100%;min-height:2.75rem;padding:.55rem .7rem;border:1px solid var(--soft);border-radius:.5rem;
background:var(--card);color:var(--ink);font:inherit;font-size:1rem}
textarea{display:block;min-height:5rem;margin:.3rem 0}
#actions{position:sticky;bottom:0;z-index:2;order:1;max-height:60vh;margin:0 -.65rem;padding:.55rem .75rem;overflow-y:auto;
border-top:1px solid var(--line);background:var(--card);box-shadow:0 -4px 14px #0002}
#actions .caution{font-size:.8125rem}
#new-plan{display:none;width:100%;margin-bottom:.4rem}.plan-changed #new-plan{display:block}
.plan-changed #fix{opacity:.5}
#result:not(:empty){position:fixed;top:.5rem;right:.65rem;left:.65rem;z-index:4;max-width:34rem;margin:auto;padding:.7rem .9rem;
border-radius:.5rem;background:var(--ink);color:var(--paper);font-weight:600}
#result:not(:empty)::after{content:"✕";float:right;margin-left:.7rem;cursor:pointer}
#result[data-outcome=recorded]{background:var(--ok)}#result[data-outcome=failed]{background:var(--broken)}
#result[data-outcome=unknown]{background:var(--warn)}
.filter{display:flex;gap:.5rem;margin:.3rem 0 .5rem}.filter button{flex:none}
.log{display:flex;flex-direction:column-reverse;max-height:24rem;padding:.4rem .55rem;overflow-y:auto;border-radius:.4rem;
background:var(--well);white-space:pre-wrap}
.log b{color:var(--tone)}.log p{margin:0}
.output p{padding-left:2ch;text-indent:-2ch;white-space:pre-wrap}.output .indent1{margin-left:2ch}.output .indent2{margin-left:4ch}
dialog.card{width:30rem;max-width:92vw;padding:1rem;color:var(--ink)}dialog::backdrop{background:#0009}
footer{color:var(--soft);font-size:.8125rem}
@media(min-width:56rem){
header b{display:block}
main{display:grid;grid-template-columns:minmax(0,3fr) minmax(0,2fr);gap:.9rem;align-items:start;padding:1.25rem 1.25rem 0}
main>*{grid-column:1/-1}main.narrow{display:flex;align-items:stretch}
main>div>*+.card{margin-top:.9rem}
h1,h1.long{font-size:1.5rem}h2{margin-bottom:.4rem}.card{padding:.85rem 1rem 1rem}.figures{gap:.9rem}
#primary{grid-column:1}#secondary{grid-column:2}
main:has(#fix){display:flow-root}main:has(#fix)>*{margin-bottom:.9rem}main:has(#fix) #primary{float:left;width:56%}
main #fix,main #actions,main #events{margin:0 0 .9rem calc(56% + .9rem)}
#primary .plot{height:8rem}
#actions{max-height:none;padding:.85rem 1rem;border:1px solid var(--accent);border-radius:.6rem;box-shadow:none}
.figures dd{font-size:1.5rem}.services .value small{display:inline}#fleet .buttons,#heading .buttons{max-width:16rem}
.services>li{grid-template-columns:2fr repeat(3,1fr);gap:1rem}.services .name{grid-column:auto}
.services .name:only-child{grid-column:1/-1;justify-content:flex-start}
.sites>li{grid-template-columns:2.6fr repeat(3,1fr);column-gap:1rem}.sites div{grid-column:auto}.sites p small{display:inline}
.charts{display:grid;grid-template-columns:repeat(3,1fr);gap:1.5rem}.charts figure{margin:0}.charts .plot{height:8rem}
}
""".strip()
